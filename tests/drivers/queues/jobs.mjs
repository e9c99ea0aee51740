// SPDX-License-Identifier: Apache-2.0
// A BullMQ worker that also enqueues a job for each line of its input. Arguments: the directory of node_modules, and the settings.
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';

const { Queue, Worker } = createRequire(process.argv[2] + '/')('bullmq');
const options = { connection: (await import(process.argv[3])).valkey };
const log = (error) => console.log(error.message);
new Worker('jobs', async (job) => console.log(`done ${job.data}`), options).on('error', log);
const queue = new Queue('jobs', options).on('error', log);
for await (const line of createInterface({ input: process.stdin })) {
  await queue.add('work', line).then(() => console.log(`enqueued ${line}`), (error) => console.log(`rejected ${line} ${error}`));
}
