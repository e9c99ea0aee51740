# SPDX-License-Identifier: Apache-2.0
"""A job for Celery and RQ. `jobs.py celery|rq` enqueues one for each line of its input."""

from __future__ import annotations

import os
import sys

import celery
import kombu.exceptions
import persistence
import redis
import rq

app = celery.Celery("jobs")
app.conf.update(persistence.celery)


@app.task(name="work", ignore_result=True)
def work(number: str) -> None:
    # Celery replaces sys.stdout.
    os.write(1, f"done {number}\n".encode())


if __name__ == "__main__":
    queue = rq.Queue(connection=redis.from_url(persistence.REDIS_URL))
    for line in map(str.strip, sys.stdin):
        try:
            if sys.argv[1] == "celery":
                work.delay(line)
            else:
                queue.enqueue(os.write, 1, f"done {line}\n".encode())
            print(f"enqueued {line}", flush=True)
        except (redis.RedisError, kombu.exceptions.OperationalError) as error:
            print(f"rejected {line} {error}", flush=True)
