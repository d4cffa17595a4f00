"""usage: supervise.py NICENESS SECONDS COMMAND

Runs a step's command as the leader of a new session. It adopts the servers that the command detaches, so that their
CPU time counts as the step's, and so that they are reaped in a container without an init.

After SECONDS it reports where the command is, and interrupts it. It kills whatever has not ended after as long again,
or after a minute."""
import contextlib
import ctypes
import os
import pathlib
import signal
import subprocess
import sys
import time

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])
from checks import hang  # noqa: E402

PR_SET_CHILD_SUBREAPER = 36
HUNG = 124  # the exit status, as that of timeout(1)


def lower_priority(niceness: int) -> None:
    """Where Linux groups processes by session (autogroup), nice counts only within one, and each server has its own."""
    os.nice(niceness)
    for _ in range(3):  # the kernel takes ten such writes a second from users other than root
        with contextlib.suppress(OSError):
            pathlib.Path("/proc/self/autogroup").write_text(str(niceness))
            return
        time.sleep(0.2)


def wait_for(pid: int, seconds: int) -> int | None:
    """Reaps all children meanwhile. Returns the exit status, or None if the time is over."""
    due = time.monotonic() + seconds
    while True:
        ended, status = os.waitpid(-1, os.WNOHANG)
        if ended == pid:
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code
        if not ended:
            if (left := due - time.monotonic()) <= 0:
                return None
            signal.sigtimedwait([signal.SIGCHLD], left)


def main(niceness: int, seconds: int, command: str) -> int:
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    if niceness:
        lower_priority(niceness)
    signal.signal(signal.SIGINT, lambda *_: None)  # the command gets it too, and needs time to stop its servers
    shell = subprocess.Popen(["bash", "-c", command])
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])  # blocked only now, or the command would inherit the mask
    if (status := wait_for(shell.pid, seconds)) is not None:
        return status
    hang.report(seconds)
    os.killpg(0, signal.SIGINT)
    wait_for(shell.pid, min(seconds, 60))
    for pid, _ in hang.descendants():
        with contextlib.suppress(OSError):
            os.kill(pid, signal.SIGKILL)
    return HUNG


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3]))
