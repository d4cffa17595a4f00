"""Docker, with its BuildKit, from a root file system that has docker.io, docker-cli, docker-buildx, mount and xz-utils.

  mmdebstrap --variant=apt --include=docker.io,docker-cli,docker-buildx,mount,xz-utils trixie /tmp/trixie
  DOCKER_ROOT=/tmp/trixie test/run e2b-real builds_equal_dockers"""
import contextlib
import io
import json
import os
import pathlib
import subprocess
import tarfile

from cases import PATIENCE
from cluster import Mismatch, wait

# The daemon sees nothing of this machine but the context, and has no network but its own loopback.
_START = """set -e
mount --bind "$1" "$1"
cd "$1"
mount --bind "$2" mnt
for folder in run tmp root var/lib; do mount -t tmpfs none $folder; done
mount --rbind /dev dev
mount -t proc none proc
mount -t sysfs none sys
mount -t cgroup2 none sys/fs/cgroup
pivot_root . media
umount -l /media
dockerd --bridge=none --iptables=false --ip-forward=false --cgroup-parent="$3" &
read -r _ || :
kill $!
wait
find "/sys/fs/cgroup$3" -depth -type d -delete
"""
_VARIABLES = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "DOCKER_HOST": "unix:///run/docker.sock"}


class Docker:
    """A context manager. The folder `context` is /mnt for its commands."""

    def __init__(self, root: str, context: pathlib.Path, log: pathlib.Path) -> None:
        with open(log, "w") as output:
            self._daemon = subprocess.Popen(
                ["unshare", "--mount", "--net", "--pid", "--ipc", "--uts", "--kill-child", "sh", "-c", _START, "sh", root, context,
                 f"/cocoon-test-{os.getpid()}"], stdin=subprocess.PIPE, stdout=output, stderr=output, env=_VARIABLES)
        self._log = log

    def __enter__(self) -> "Docker":
        wait("dockerd", 3 * PATIENCE, lambda: self._daemon.poll() is not None or "API listen on" in self._log.read_text())
        if self._daemon.poll() is not None:
            raise Mismatch(self._log.read_text())
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._daemon.communicate(timeout=PATIENCE)
        self._daemon.kill()

    def __call__(self, *words: str, stdin: bytes = b"") -> str:
        first = pathlib.Path(f"/proc/{self._daemon.pid}/task/{self._daemon.pid}/children").read_text().strip()
        done = subprocess.run(["nsenter", "-t", first, "-m", "-n", "-p", "docker", *words], input=stdin, capture_output=True,
                              env=_VARIABLES, check=False)
        if done.returncode:
            raise Mismatch(f"docker {words[0]}: {(done.stdout + done.stderr).decode()}")
        return done.stdout.decode()

    def load(self, name: str, layout: pathlib.Path) -> None:
        def path_of(descriptor: dict[str, str]) -> str:
            return "blobs/" + descriptor["digest"].replace(":", "/")
        manifest = json.loads((layout / path_of(json.loads((layout / "index.json").read_text())["manifests"][0])).read_text())
        index = json.dumps([{"Config": path_of(manifest["config"]), "RepoTags": [name],
                             "Layers": list(map(path_of, manifest["layers"]))}]).encode()
        data, header = io.BytesIO(), tarfile.TarInfo("manifest.json")
        header.size = len(index)
        with tarfile.open(fileobj=data, mode="w") as archive:
            archive.add(layout / "blobs", "blobs")
            archive.addfile(header, io.BytesIO(index))
        self("load", stdin=data.getvalue())
