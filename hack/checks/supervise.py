"""usage: supervise.py NICENESS COMMAND

Runs a step's command as the leader of a new session. It adopts the servers that the command detaches, so that their
CPU time counts as the step's, and so that they are reaped in a container without an init."""
import contextlib
import ctypes
import os
import pathlib
import signal
import subprocess
import sys
import time

PR_SET_CHILD_SUBREAPER = 36


def lower_priority(niceness: int) -> None:
    """Where Linux groups processes by session (autogroup), nice counts only within one, and each server has its own."""
    os.nice(niceness)
    for _ in range(3):  # the kernel takes ten such writes a second from users other than root
        with contextlib.suppress(OSError):
            pathlib.Path("/proc/self/autogroup").write_text(str(niceness))
            return
        time.sleep(0.2)


def main(niceness: int, command: str) -> int:
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    if niceness:
        lower_priority(niceness)
    signal.signal(signal.SIGINT, lambda *_: None)  # the command gets it too, and needs time to stop its servers
    shell = subprocess.Popen(["bash", "-c", command])
    while True:
        pid, status = os.wait()
        if pid == shell.pid:
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), sys.argv[2]))
