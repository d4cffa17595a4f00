"""Runs in the large guest. On each vCPU a process checks and rewrites words in every page of its memory, for ever.
/dev/shm/rounds/CPU has the number of its rounds, or `damaged`."""
import itertools
import mmap
import os
import random

MIB = 896  # four of them need pages both below and above 4 GiB
CHUNK, STRIDE = 1 << 17, 251  # in words of 8 bytes


def publish(cpu, value):
    with open(f"/dev/shm/draft-{cpu}", "w") as file:
        file.write(str(value))
    os.replace(file.name, f"/dev/shm/rounds/{cpu}")


def work(cpu):
    """No word is overwritten before it was checked, so a snapshot that lost a write is noticed."""
    os.sched_setaffinity(0, [cpu])
    memory = memoryview(mmap.mmap(-1, MIB << 20, mmap.MAP_PRIVATE)).cast("Q")
    chunks = [memory[first:first + CHUNK:STRIDE] for first in range(0, len(memory), CHUNK)]
    written, generator = [bytes(8 * len(chunk)) for chunk in chunks], random.Random(cpu)
    for rounds in itertools.count(1):
        for number, chunk in enumerate(chunks):
            if chunk.tobytes() != written[number]:
                return publish(cpu, "damaged")
            written[number] = generator.randbytes(8 * len(chunk))
            chunk[:] = memoryview(written[number]).cast("Q")
        publish(cpu, rounds)


os.mkdir("/dev/shm/rounds")
for each in os.sched_getaffinity(0):
    if os.fork() == 0:
        work(each)
        os._exit(1)
os.wait()
