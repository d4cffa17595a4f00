"""The registry's floors, and a registry that is far away."""
import concurrent.futures
import contextlib
import hashlib
import os
import pathlib
import queue
import re
import socket
import socketserver
import subprocess
import threading
import time
import uuid
from collections.abc import Iterator

from cluster import Cluster, free_ports, http_get, wait

BLOB_MIB, AT_ONCE = 64, 4
CHUNK_BYTES, CHUNKS_IN_FLIGHT = 1 << 20, 32


def curl(*words: object) -> str:
    return subprocess.check_output(["curl", "-fsS", "-H", "Expect:", *map(str, words)], text=True)


class Blobs:
    """Random files whose digests are known, which curl moves AT_ONCE at a time."""

    def __init__(self, cluster: Cluster, folder: pathlib.Path, mib: int) -> None:
        self.repository, self.files = f"{cluster.registry_url}/v2/floor-{uuid.uuid4()}", []
        for begin in range(0, mib, BLOB_MIB):
            data = os.urandom(min(BLOB_MIB, mib - begin) << 20)
            self.files.append(folder / f"sha256:{hashlib.sha256(data).hexdigest()}")
            self.files[-1].write_bytes(data)
        os.sync()
        self.stored = [cluster.dir / f"registry/docker/registry/v2/blobs/sha256/{file.name[7:9]}/{file.name[7:]}/data" for file in self.files]

    def _put(self, file: pathlib.Path) -> None:
        location = re.findall(r"(?im)^location: (\S+)", curl("-i", "-X", "POST", f"{self.repository}/blobs/uploads/"))[0]
        curl("-T", file, "-H", "Content-Type: application/octet-stream", f"{location}&digest={file.name}")

    def _get(self, file: pathlib.Path) -> None:
        curl("-o", file, f"{self.repository}/blobs/{file.name}")
        with file.open("rb") as copy:
            os.fsync(copy.fileno())

    def upload(self) -> None:
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as threads:
            list(threads.map(self._put, self.files))

    def download(self) -> None:
        """Into synced files."""
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as threads:
            list(threads.map(self._get, self.files))


def pass_on_late(source: socket.socket, target: socket.socket, seconds: float) -> None:
    chunks: queue.Queue[tuple[float, bytes]] = queue.Queue(CHUNKS_IN_FLIGHT)

    def read() -> None:
        with contextlib.suppress(OSError):
            while chunk := source.recv(CHUNK_BYTES):
                chunks.put((time.monotonic() + seconds, chunk))
        chunks.put((0, b""))
    threading.Thread(target=read, daemon=True).start()
    with contextlib.suppress(OSError):
        for due, chunk in iter(chunks.get, (0, b"")):
            time.sleep(max(0, due - time.monotonic()))
            target.sendall(chunk)
        target.shutdown(socket.SHUT_WR)


def move_registry(cluster: Cluster, port: int) -> None:
    cluster.registry.kill()
    cluster.registry.env["REGISTRY_HTTP_ADDR"] = f"127.0.0.1:{port}"
    cluster.registry.start()
    wait("the registry", 30, lambda: http_get(f"http://127.0.0.1:{port}/v2/"))


@contextlib.contextmanager
def far_away(cluster: Cluster, round_trip: float) -> Iterator[None]:
    """A proxy takes the registry's port, and delays each byte. It does not imitate TCP's handshake or slow start."""
    usual, moved = int(cluster.registry_url.rpartition(":")[2]), free_ports(1)[0]

    class Connection(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", moved)) as upstream:
                for end in (upstream, self.request):
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=pass_on_late, args=(self.request, upstream, round_trip / 2), daemon=True).start()
                pass_on_late(upstream, self.request, round_trip / 2)

    class Proxy(socketserver.ThreadingTCPServer):
        allow_reuse_address, daemon_threads, block_on_close, request_queue_size = True, True, False, 128

    move_registry(cluster, moved)
    with Proxy(("127.0.0.1", usual), Connection) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield
        proxy.shutdown()
    move_registry(cluster, usual)
