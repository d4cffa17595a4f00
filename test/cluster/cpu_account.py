"""The CPU time of a process and of everything that it starts, with that of QEMU apart.

VMs and servers leave their parents, and a pause ends QEMU. So a further process adopts the orphans, and collects the
time of those that end. Kernel threads, such as those that write dirty pages, are not counted."""
import collections
import contextlib
import ctypes
import multiprocessing
import os
import pathlib
import sys
import time
from typing import NamedTuple

from bench import cpu_ms

PR_SET_CHILD_SUBREAPER = 36
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


class Process(NamedTuple):
    pid: int
    parent: int
    is_guest: bool
    seconds: float
    seconds_of_ended_children: float


def read_process(pid: int) -> Process:
    head, _, tail = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")
    fields = tail.split()
    return Process(pid, int(fields[1]), "(qemu-system" in head, cpu_ms(pid) / 1000,
                   (int(fields[13]) + int(fields[14])) / TICKS_PER_SECOND)


class CpuAccount:
    def __init__(self) -> None:
        """Forks, so no thread may have been started. Only the child returns, and the parent ends with it."""
        self.root, self.ended_guests = os.getpid(), multiprocessing.get_context("fork").Value("d")
        if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
            raise OSError(ctypes.get_errno(), "adopt orphans")
        if worker := os.fork():
            sys.exit(self._collect(worker))

    def _collect(self, worker: int) -> int:
        while True:
            ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
            assert ended
            with self.ended_guests.get_lock():
                process = read_process(ended.si_pid)
                self.ended_guests.value += process.seconds if process.is_guest else 0
                os.waitpid(ended.si_pid, 0)
            if ended.si_pid == worker:
                return ended.si_status

    def seconds(self) -> tuple[float, float]:
        """Those of the guests, and those of all other processes but the caller, for which this call is costly."""
        children = collections.defaultdict(list)
        with self.ended_guests.get_lock():
            guests, tree = self.ended_guests.value, [read_process(self.root)]
            for name in filter(str.isdigit, os.listdir("/proc")):
                with contextlib.suppress(OSError):  # it has just ended
                    process = read_process(int(name))
                    children[process.parent].append(process)
        for process in tree:
            tree.extend(children[process.pid])
        guests += sum(process.seconds for process in tree if process.is_guest)
        total = sum(process.seconds * (process.pid != os.getpid()) + process.seconds_of_ended_children for process in tree)
        return guests, total - guests

    def await_quiet(self, patience: float = 60) -> None:
        """Until less than a fifth of a processor is in use. A cluster that stays busier is measured as it is."""
        deadline, before = time.monotonic() + patience, sum(self.seconds())
        while time.monotonic() < deadline:
            time.sleep(0.1)
            before, spent = (now := sum(self.seconds())), now - before
            if spent < 0.02:
                return
