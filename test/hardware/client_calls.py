"""usage: client_calls.py FUNCTION [ARGUMENT...]

What the stages do with the Python client. It runs on the python3 of `make env`, and prints the function's result as JSON."""
import json
import pathlib
import statistics
import sys
import time

from cocoon_sandbox import attach, claim, create, sandboxes

PATIENCE = 1200
HELD_MIB, HELD = 2000, "/held/data"


def shell(box, script):
    return box.shell(script, check=True, timeout=PATIENCE).text.strip()


def start_rewriting(name):
    """Returns the guest's processors, its MiB of memory, and its clock source."""
    box = attach(name)
    box.write("/tmp/rewrite_memory.py", pathlib.Path(__file__).with_name("rewrite_memory.py").read_text())
    box.start(["python3", "/tmp/rewrite_memory.py"])
    cpus, kib, clock = shell(box, "nproc; grep MemTotal /proc/meminfo | tr -dc '0-9\\n'; "
                                  "cat /sys/devices/system/clocksource/clocksource0/current_clocksource").split()
    return int(cpus), int(kib) >> 10, clock


def await_rounds(name):
    """Returns once each of the four processes has checked all its memory since this call."""
    box, due, first = attach(name), time.monotonic() + PATIENCE, None
    while time.monotonic() < due:
        rounds = shell(box, "grep -hs '' /dev/shm/rounds/* || true").split()
        if "damaged" in rounds:
            sys.exit(f"the guest's memory is damaged: {rounds}")
        if len(rounds) == 4:
            first = first or rounds
            if all(int(now) >= int(then) + 2 for now, then in zip(rounds, first, strict=True)):
                return rounds
        time.sleep(2)
    return sys.exit(f"the guest's four processes do not advance: they were at {first}, and are at {rounds}")


def fork_rewriting(name):
    """Returns the fork's name, and the source's rounds per second before and during the fork."""
    box = attach(name)

    def mark():
        return sum(map(int, shell(box, "grep -h '' /dev/shm/rounds/*").split())), time.monotonic()
    first = mark()
    time.sleep(10)
    second = mark()
    copy, = box.fork(1, timeout=PATIENCE)
    third = mark()
    return [copy.name, *((end[0] - begin[0]) / (end[1] - begin[1]) for begin, end in ((first, second), (second, third)))]


def seconds_of(call):
    begun = time.monotonic()
    call()
    return time.monotonic() - begun


def time_claim():
    """The client's connection is opened before the timing starts."""
    sandboxes()
    begun = time.monotonic()
    with claim("python") as box:
        box.run(["echo", "hello"], check=True)
        return {"claim": time.monotonic() - begun,
                "command": statistics.median(seconds_of(lambda: box.run(["true"], check=True)) for _ in range(9))}


def holding(image):
    """A guest of the size in bench_calls, with incompressible data and its checksum in memory."""
    spec = {"agent": {"resources": {"requests": {"cpu": "100m"}}}}  # a machine with two CPUs offers only one
    box = create(image, cpu=1, memory=f"{HELD_MIB + HELD_MIB // 16 + 448}Mi", spec=spec, timeout=PATIENCE)
    # The image has no program `mount`.
    mount = "import ctypes; exit(ctypes.CDLL(None).mount(b'held', b'/held', b'tmpfs', 0, b'size=100%,huge=always'))"
    shell(box, f'mkdir /held && python3 -c "{mount}" && head -c {HELD_MIB}M /dev/urandom > {HELD} && cksum {HELD} > /held/sum')
    return box


def verify(box):
    shell(box, f"cksum {HELD} | cmp - /held/sum")


def resume(box):
    return seconds_of(lambda: (box.resume(timeout=PATIENCE), box.run(["true"], check=True)))


def time_forks(image):
    change = f"import os; f = os.open('{HELD}', os.O_RDWR); [os.pwrite(f, os.urandom(4096), n << 12) for n in range(0, {HELD_MIB << 8}, 20)]"
    times = {}
    with holding(image) as box:
        for name in ("first_fork", "later_fork"):
            if times:
                shell(box, f'python3 -c "{change}" && cksum {HELD} > /held/sum')
            begun = time.monotonic()
            with box.fork(timeout=PATIENCE) as copy:
                times[name] = time.monotonic() - begun
                verify(copy)
    return times


def time_pauses(image):
    """Also returns the guest's name. It stays, and is paused."""
    box = holding(image)
    times = {"first_pause": seconds_of(lambda: box.pause(timeout=PATIENCE)), "resume": resume(box),
             "later_pause": seconds_of(lambda: box.pause(timeout=PATIENCE))}
    return times, box.name


def time_download(name):
    """Also returns the MiB that it must have downloaded."""
    box = attach(name)
    try:
        seconds = resume(box)
        verify(box)
    finally:
        box.delete()
    return seconds, HELD_MIB


if __name__ == "__main__":
    print(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])))
