"""Reports what the processes of a step are doing when it reaches its deadline."""
import collections
import contextlib
import os
import pathlib
import signal
import time
from collections.abc import Iterator

TITLE = "FAIL the step has not ended"


def descendants() -> list[tuple[int, int]]:
    """The ids and depths of this process's descendants, each before its children."""
    children = collections.defaultdict(list)
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):  # it has ended
            children[int(pathlib.Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])].append(int(pid))

    def below(parent: int, depth: int) -> Iterator[tuple[int, int]]:
        for child in children[parent]:
            yield child, depth
            yield from below(child, depth + 1)
    return list(below(os.getpid(), 0))


def _prints_its_threads(folder: pathlib.Path) -> bool:
    """A Python program that handles SIGUSR1 does so through test/cluster/case_runner.py."""
    caught = int((folder / "status").read_text().partition("SigCgt:")[2].split()[0], 16)
    return (folder / "exe").readlink().name.startswith("python") and bool(caught >> (signal.SIGUSR1 - 1) & 1)


def report(seconds: int) -> None:
    """Prints this process's descendants, and has the suites among them print the stacks of their threads."""
    print(f"\n{TITLE} within {seconds} s. Its processes, with what each waits for:", flush=True)
    suites = []
    for pid, depth in descendants():
        folder = pathlib.Path(f"/proc/{pid}")
        with contextlib.suppress(OSError):
            words = " ".join((folder / "cmdline").read_text(errors="replace").replace("\0", " ").split())
            print(f"{'  ' * depth}{pid} ({(folder / 'wchan').read_text().strip('0') or 'running'}) {words:.160}", flush=True)
            suites += [pid] * _prints_its_threads(folder)
    for pid in suites:
        print(f"The threads of {pid}:", flush=True)
        with contextlib.suppress(OSError):
            os.kill(pid, signal.SIGUSR1)
        time.sleep(0.5)
