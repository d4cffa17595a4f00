"""Starting and stopping servers. One runs while its keeper holds a lock, so no stale pid is ever signalled."""
import contextlib
import dataclasses
import fcntl
import json
import os
import signal
import subprocess
from collections.abc import Callable

from . import resident, systemd
from .commands import RUN, Failure, wait
from .data import Data, read, write


@dataclasses.dataclass
class Spec:
    argv: list[str]
    env: dict[str, str]
    inputs: str = ""  # what else the server reads only at its start
    stop_seconds: int = 10  # from SIGTERM to SIGKILL
    sockets: tuple[str, ...] = ()  # removed before each start, since a crash leaves them behind


class Process:
    def __init__(self, data: Data, name: str) -> None:
        self.name, self.directory, self.log = name, data.private, data.logs / f"{name}.log"
        self.lock, self.spec, self.stopping = (RUN / f"{data.state.id}-{name}.{suffix}" for suffix in ("lock", "json", "stopping"))

    def is_running(self) -> bool:
        with open(self.lock, "a") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
        return False

    def _keeper(self) -> str:
        return read(self.lock).partition("\n")[0]

    def start(self, spec: Spec) -> None:
        """Restarts a server that runs with another spec or in a login, or that an interrupted command began to stop."""
        text = json.dumps(dataclasses.asdict(spec))
        is_in_login = systemd.is_in_scope() and not systemd.is_in_scope(self._keeper())
        if is_in_login or self.stopping.exists() or read(self.spec) != text:
            self.stop()
        if self.is_running():
            return
        write(self.spec, text)
        keeper = resident.folder() / "local/keeper.py"
        with open(self.lock, "w") as lock, open(self.log, "a") as log:
            fcntl.flock(lock, fcntl.LOCK_EX)
            subprocess.Popen([resident.python(), "-I", "-S", keeper, self.spec, self.log],
                             stdin=lock, stdout=log, stderr=log, cwd=self.directory, env={}, start_new_session=True)

    def wait_until_ready(self, obstacle: Callable[[], str]) -> None:
        exits = read(self.lock).count("!")

        def unless_failing() -> str:
            if not self.is_running() or read(self.lock).count("!") >= exits + 3:
                raise Failure(f"start {self.name}: it keeps exiting; {self.log_tail()}")
            return obstacle()
        wait(self.name, unless_failing)

    def log_tail(self) -> str:
        return "\n  ".join([f"the end of {self.log}:", *read(self.log).splitlines()[-6:]])

    def stop(self, is_graceful: bool = True) -> None:
        def terminate() -> str:
            if not self.is_running():
                return ""
            if pid := self._keeper():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGTERM if is_graceful else signal.SIGKILL)  # only the first is passed on
            return "it is stopping"
        self.stopping.touch()
        wait(self.name, terminate, float("inf"))
        self.stopping.unlink()
