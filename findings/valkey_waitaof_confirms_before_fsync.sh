#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# With appendfsync everysec, WAITAOF confirms writes that are not on disk yet, and a power failure loses them.
#
# Valkey 8.1.1 (Debian 13), one server on an ext4 loop device that is shut down without a flush. Requires root.
# None of the 20 writes confirmed by WAITAOF 1 0 reached the AOF. With appendfsync always, all 20 did. Valkey 9.1.2 behaves the same way.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/valkey.sh"
unpack trixie '8.1.1*'
port=7431
disk=$folder/$port
mkdir "$disk"
trap '! mountpoint --quiet "$disk" || umount --lazy "$disk"; finish' EXIT
declare -A kept
for policy in everysec always; do
  mkfs.ext4 -q "$folder/$policy.img" 64M > /dev/null
  mount -o loop "$folder/$policy.img" "$disk"
  serve trixie $port --appendonly yes --appendfsync $policy
  python3 - $port "${servers[0]}" "$disk" << 'PY'
import fcntl, os, signal, socket, struct, sys, time

link = socket.create_connection(("127.0.0.1", int(sys.argv[1]))).makefile("rwb", buffering=0)
for number in range(20):
    link.write(b"SET key:%d x\r\n" % number)
    assert link.readline() == b"+OK\r\n"
    time.sleep(0.01)
    link.write(b"WAITAOF 1 0 5000\r\n")
    assert [link.readline() for _line in range(3)] == [b"*2\r\n", b":1\r\n", b":0\r\n"]
os.kill(int(sys.argv[2]), signal.SIGKILL)
# EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH
fcntl.ioctl(os.open(sys.argv[3], os.O_RDONLY), 0x8004587D, struct.pack("I", 2))
PY
  wait
  servers=()
  umount "$disk"
  mount -o loop "$folder/$policy.img" "$disk"
  kept[$policy]=$(sed -n '/^key:/p' "$disk"/appendonlydir/*.incr.aof | wc --lines)
  umount "$disk"
  echo "appendfsync $policy: ${kept[$policy]} of 20 confirmed writes are on disk"
done
[ "${kept[everysec]}" -lt 20 ] && [ "${kept[always]}" -eq 20 ]
