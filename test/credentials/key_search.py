"""Finds marked values in all that the hosts and the cluster keep, as they are or in up to two layers of base64."""
import base64
import collections
import contextlib
import errno
import os
import pathlib
import subprocess

from credential_lab import proxy_pids

CHUNK, OVERLAP = 1 << 20, 256
PACK_MAGIC = b"\x2a\x4d\x18"  # after the first byte of a skippable zstd frame, which is a pack's header


def _encoded(forms):
    """For each alignment, the characters that do not depend on the surrounding bytes."""
    return [base64.b64encode(form[shift:])[:-4] for form in forms for shift in range(3)]


def _file_chunks(path):
    """Without its holes."""
    with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
        try:
            while True:
                file.seek(file.tell(), os.SEEK_DATA)
                yield file.read(CHUNK)
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise


def _decoded_chunks(path):
    if next(_file_chunks(path), b"")[1:4] != PACK_MAGIC:
        yield from _file_chunks(path)
        return
    with subprocess.Popen(["zstd", "-dc", path], stdout=subprocess.PIPE) as decoder:
        yield from iter(lambda: decoder.stdout.read(CHUNK), b"")
    if decoder.returncode:
        raise subprocess.CalledProcessError(decoder.returncode, decoder.args)


class Search:
    """`places` has, for each mark's name, the kinds of places that have it. `sizes` has the bytes searched in each kind."""

    def __init__(self, **marks):
        self.forms = {name: [mark.encode(), *_encoded([mark.encode()]), *_encoded(_encoded([mark.encode()]))]
                      for name, mark in marks.items()}
        self.places, self.sizes, self.seen = {name: {} for name in marks}, collections.Counter(), set()

    def scan(self, kind, source, chunks):
        data = b""
        for chunk in chunks:
            data = data[-OVERLAP:] + chunk
            self.sizes[kind] += len(chunk)
            for name, forms in self.forms.items():
                if kind not in self.places[name] and any(form in data for form in forms):
                    self.places[name][kind] = str(source)

    def scan_files(self, kind, paths, read=_file_chunks):
        for path in filter(pathlib.Path.is_file, paths):
            with contextlib.suppress(FileNotFoundError):
                status = path.stat()
                if status.st_size and (version := (kind, status.st_ino, status.st_mtime_ns)) not in self.seen:
                    self.seen.add(version)
                    self.scan(kind, path, read(path))

    def scan_snapshot(self, kind, cluster, vm_name, tag="hibernate"):
        """In format v3."""
        manifest, digest = cluster.manifest(vm_name, tag)
        digests = [digest, *(part["digest"] for part in (manifest["config"], *manifest["layers"]))]
        blobs = cluster.dir / "registry/docker/registry/v2/blobs/sha256"
        self.scan_files(kind, [blobs / each[7:9] / each[7:] / "data" for each in digests], _decoded_chunks)

    def scan_processes(self, host):
        """Arguments, variables and open files of the agent and the proxy."""
        [proxy] = proxy_pids(host)
        for process in (pathlib.Path(f"/proc/{pid}") for pid in (host.vk.pid, proxy)):
            self.scan("processes", process, [(process / name).read_bytes() for name in ("cmdline", "environ")])
            self.scan_files("processes", (process / "fd").iterdir())

    def scan_cluster(self, case):
        cluster = case.cluster
        self.scan_files("logs", [*cluster.dir.glob("*.log"), *(host.vk.log for host in case.nodes)])
        self.scan_files("hosts' files", [path for host in case.nodes for path in host.dir.rglob("*")])
        self.scan("metrics", "", [cluster.metrics(daemon).encode() for daemon in (None, *case.nodes)])
        for kind, names in (("Secrets", "secrets"), ("events", "events"),
                            ("objects", "nodes,pods,cocoonsets,cocoonpools,cocoonclaims,cocoonsnapshots")):
            self.scan(kind, names, [cluster.kubectl("get", "-A", names, "-o", "json").encode()])
