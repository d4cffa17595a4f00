"""Runs the registry, and stops it for a moment to free the space of deleted snapshots: collector DATA

The registry is this process's child and ends with it, so it never runs during a removal.

New connections wait meanwhile. The blobs of an unfinished push stay for 15 minutes, and a snapshot whose tag was overwritten
stays until its guest has had no tag for that long. `logs/docker-registry.log` records each collection, or why it failed."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time

from . import firewall, garbage, registry
from .commands import Failure, run, say
from .data import Data

QUIET_SECONDS = 2  # without a transfer, before the registry stops
INTERVAL_SECONDS = 15  # at least, between two searches
ABANDONED_SECONDS = 900  # after which a blob without a manifest belongs to no push
# The registry's access log has the Combined Log Format.
REQUEST = re.compile(r'[^"]*"([A-Z]+) /v2/([^\s?]+)/(blobs|manifests)/(?:sha256:)?(\S*) [^"]*" (2\d\d) ')


class Collector:
    def __init__(self, data: Data) -> None:
        self.data, self.storage = data, registry.storage(data)
        self.found: dict[tuple[str, str], float] = {}
        self.found_lock = threading.Lock()
        self.last_transfer = self.last_search = 0.0
        self.is_due = True

    def _read_requests(self) -> None:
        for line in self.server.stdout or ():
            if match := REQUEST.match(line):
                method, repository, kind, reference, _ = match.groups()
                if kind == "blobs" or method in ("PUT", "DELETE"):
                    self.last_transfer = time.monotonic()
                if kind == "blobs" and method == "HEAD":
                    with self.found_lock:
                        self.found[repository, reference] = time.time()
                if method == "DELETE":
                    self.is_due = True

    def _is_listening(self) -> bool:
        return bool(run("ss", "-Hltn", "src", self.data.address("registry")))

    def start(self) -> None:
        self.server = subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", self.data.bin / "docker-registry", "serve", registry.config(self.data)],
            stdout=subprocess.PIPE, text=True, errors="replace")
        self.reader = threading.Thread(target=self._read_requests, daemon=True)
        self.reader.start()
        while self.server.poll() is None and not self._is_listening():
            time.sleep(0.02)
        with contextlib.suppress(Failure):  # a flushed table holds nothing
            firewall.hold_registry(self.data, False)

    def stop(self) -> None:
        """The registry first completes the requests that it has begun."""
        self.server.terminate()
        self.server.wait()
        self.reader.join()
        self.server.communicate()  # closes the pipe

    def _is_quiet(self) -> bool:
        """A request is logged only at its end, but a long one has a file of the storage open."""
        for descriptor in pathlib.Path(f"/proc/{self.server.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                if os.readlink(descriptor).startswith(f"{self.storage}/"):
                    return False
        return time.monotonic() - self.last_transfer > QUIET_SECONDS

    def _find(self) -> list[pathlib.Path]:
        abandoned_before = time.time() - ABANDONED_SECONDS
        with self.found_lock:
            self.found = {blob: when for blob, when in self.found.items() if when >= abandoned_before}
        return garbage.find(self.storage, self.found, abandoned_before)

    def collect(self) -> None:
        self.is_due, self.last_search = False, time.monotonic()
        if not self._find():
            return
        if not self._is_quiet():
            self.is_due = True
            return
        firewall.hold_registry(self.data, True)
        self.stop()
        try:
            paths = self._find()
            garbage.remove(paths)
        finally:
            self.start()
        say(f"{time.strftime('%FT%T%z')} removed {len(paths)} unused entries of the storage")

    def run(self) -> None:
        """Until the registry ends by itself."""
        while self.server.poll() is None:
            age = time.monotonic() - self.last_search
            try:
                if age > (INTERVAL_SECONDS if self.is_due else ABANDONED_SECONDS / 3) and self._is_quiet():
                    self.collect()
            except (Failure, OSError) as failure:
                self.is_due = True
                with contextlib.suppress(OSError):  # the log's disk may be full
                    say(f"the space of deleted snapshots was not freed: {failure}")
            time.sleep(1)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    collector = Collector(Data(sys.argv[1]))
    collector.start()
    try:
        collector.run()
    finally:
        collector.stop()


if __name__ == "__main__":
    main()
