"""Runs one server and restarts it when it ends, until SIGTERM: keeper.py SPEC LOG

Standard input is the server's lock file, already locked; the keeper writes its pid there."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

LOG_BYTES_MAX = 16 << 20
SIGNALS = {signal.SIGTERM, signal.SIGCHLD}


def rotate(log: pathlib.Path) -> None:
    """A full disk must not end the keeper."""
    try:
        if log.stat().st_size > LOG_BYTES_MAX:
            shutil.copyfile(log, f"{log}.1")
            os.truncate(log, 0)
    except OSError:
        pass


def keep(spec_path: pathlib.Path, log: pathlib.Path) -> None:
    spec = json.loads(spec_path.read_text())
    signal.pthread_sigmask(signal.SIG_SETMASK, SIGNALS)
    os.pwrite(0, f"{os.getpid()}\n".encode(), 0)
    delay = 1
    while True:
        begun = time.monotonic()
        for name in spec["sockets"]:
            pathlib.Path(name).unlink(missing_ok=True)
        # A server must not outlive the lock that says that it runs. Guests do outlive their node agent.
        server = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *spec["argv"]], env=spec["env"], stdin=subprocess.DEVNULL,
                                  preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ()))
        while server.poll() is None:
            rotate(log)
            received = signal.sigtimedwait(SIGNALS, 600)
            if received and received.si_signo == signal.SIGTERM:
                server.terminate()
                try:
                    server.wait(spec["stop_seconds"])
                except subprocess.TimeoutExpired:
                    server.kill()
                    server.wait()
                return
        os.pwrite(0, b"!", os.fstat(0).st_size)  # one for each exit
        delay = 1 if time.monotonic() - begun > 10 else min(2 * delay, 10)
        if signal.sigtimedwait({signal.SIGTERM}, delay):
            return


if __name__ == "__main__":
    keep(*map(pathlib.Path, sys.argv[1:]))
