"""Measures how long a real guest is stopped, by the datagrams that a program in it sends to its host."""
import contextlib
import itertools
import pathlib
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from cluster import REPO, wait


class Beat(NamedTuple):
    at: float  # time.monotonic()
    cpu: float  # the reading of the CPU meter


def heartbeat_program() -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        program = pathlib.Path(folder, "heartbeat")
        subprocess.run(["gcc", "-D_GNU_SOURCE", "-O2", "-static", "-s", "-o", program, REPO / "test/bench/heartbeat.c"], check=True)
        return program.read_bytes()


class Pulse:
    """Starts the program in the sandbox. A fork inherits it, so only datagrams from `sender` count, if that is set."""

    def __init__(self, box: Any, host_address: str, sender: str = "") -> None:
        self.socket, self.sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM), sender
        self.socket.bind((host_address, 0))
        box.write("/heartbeat", heartbeat_program())
        box.shell(f"chmod +x /heartbeat && setsid /heartbeat {host_address} {self.socket.getsockname()[1]} </dev/null >/dev/null 2>&1 &", check=True)

    @contextlib.contextmanager
    def recording(self, cpu_meter: Callable[[], float] = float) -> Iterator[list[Beat]]:
        """The list grows while the block runs. It begins with a beat before the block, and ends with one after it."""
        def receive() -> None:
            while not is_over.is_set():
                with contextlib.suppress(TimeoutError):
                    if self.sender in ("", self.socket.recvfrom(1)[1][0]):
                        beats.append(Beat(time.monotonic(), cpu_meter()))

        def await_beat() -> None:
            now = time.monotonic() + 0.1  # datagrams that were waiting in the socket are read before this
            wait("the guest's next datagram", 120, lambda: beats and beats[-1].at > now, 0.02)

        beats: list[Beat] = []
        is_over, thread = threading.Event(), threading.Thread(target=receive)
        self.socket.settimeout(0.1)
        thread.start()
        try:
            await_beat()
            yield beats
            await_beat()
        finally:
            is_over.set()
            thread.join()


def longest_gap(beats: list[Beat]) -> tuple[Beat, Beat]:
    return max(itertools.pairwise(beats), key=lambda pair: pair[1].at - pair[0].at)
