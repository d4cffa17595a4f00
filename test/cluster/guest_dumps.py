"""Full dumps of guests at the moment of each save, and their comparison with what release 0.4.0 pulls."""
import errno
import json
import os
import pathlib
import shutil
import subprocess
import urllib.request
from collections.abc import Iterator

from bench import previous_release
from cluster import REPO, Cluster, Mismatch, http_get

PAGE, CHUNK = 4096, 1 << 20
FILES = ("memory-ranges", "cow.raw")
# The runtime has the guest's memory and disk open. dd reads all of the memory, without asking for its holes.
DUMP = """#!/bin/sh -e
folder={dumps}/$(basename "$(dirname "$1")")
mkdir "$folder"
for file in /proc/$PPID/fd/*; do
    case $(readlink "$file") in
    /memfd:guest* | "/#"*) dd status=none conv=sparse bs=64K if="$file" of="$folder/memory-ranges" ;;
    */cow.raw | */run/qemu/*/"#"*) cp --sparse=always "$file" "$folder/cow.raw" ;;
    esac
done
"""
RUNTIME = """#!/bin/sh
case "$1 $2" in "snapshot save" | "vm hibernate") export LD_PRELOAD={library} DUMP_COMMAND={dump} ;; esac
exec {runtime} "$@"
"""


class WrongPages(Mismatch):
    """A snapshot differs from its guest."""


def _script(path: pathlib.Path, text: str) -> pathlib.Path:
    path.write_text(text)
    path.chmod(0o755)
    return path


def _chunks_with_data(fd: int) -> Iterator[int]:
    end, size = 0, os.fstat(fd).st_size
    while end < size:
        try:
            begin = os.lseek(fd, end, os.SEEK_DATA)
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            return
        end = os.lseek(fd, begin, os.SEEK_HOLE)
        yield from range(begin // CHUNK * CHUNK, end, CHUNK)


def _compare(dump: pathlib.Path, pulled: pathlib.Path) -> int:
    """Returns the number of pages that were read; all others are holes in both files."""
    if dump.stat().st_size != pulled.stat().st_size:
        raise WrongPages(f"{pulled.name} has {pulled.stat().st_size} bytes, and its dump {dump.stat().st_size}")
    with dump.open("rb") as one, pulled.open("rb") as other:
        offsets, wrong = {*_chunks_with_data(one.fileno()), *_chunks_with_data(other.fileno())}, []
        for offset in sorted(offsets):
            wanted, found = (os.pread(file.fileno(), CHUNK, offset) for file in (one, other))
            if wanted != found:
                wrong += [(offset + at) // PAGE for at in range(0, CHUNK, PAGE)
                          if wanted[at:at + PAGE] != found[at:at + PAGE]]
    if wrong:
        raise WrongPages(f"{len(wrong)} pages of {pulled.name} differ from the dump, first {wrong[:5]}")
    return len(offsets) * CHUNK // PAGE


class Dumps:
    """`runtime` is for VK_COCOON_BIN."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.folder, self.release = cluster, cluster.dir / name, previous_release("0.4.0")
        self.dumps, library, self.puller = (self.folder / name for name in ("dumps", "dump.so", "puller"))
        self.dumps.mkdir(parents=True)
        subprocess.run(["gcc", "-D_GNU_SOURCE", "-U_FORTIFY_SOURCE", "-shared", "-fPIC", "-o", library,
                        REPO / "test/bench/dump_at_save.c"], check=True)
        dump = _script(self.folder / "dump", DUMP.format(dumps=self.dumps))
        self.runtime = _script(self.folder / "cocoon-qemu",
                               RUNTIME.format(library=library, dump=dump, runtime=cluster.build / "cocoon-qemu"))
        self._build_puller()

    def _build_puller(self) -> None:
        """The release's own program and library. Its build stays as it is."""
        flags = subprocess.check_output(
            ["make", "-s", "--eval=flags: ; @echo $(CPPFLAGS) $(LIB) $(LDLIBS)", "flags", "VARIANT=release"],
            cwd=self.release / "source", text=True).split()
        subprocess.run(["gcc", "-pthread", "-o", self.puller, "test/bench/snapshot_transfer.c", *flags],
                       cwd=self.release / "source", check=True)

    def _pull(self, repository: str, tag: str, root: pathlib.Path) -> str:
        """The program pulls only the tag `bench`, so the manifest is copied. Returns the id of the saved snapshot."""
        manifest, base = self.cluster.manifest(repository, tag)[0], f"{self.cluster.registry_url}/v2/oracle"
        source = f"{self.cluster.oci_registry.split('/', 1)[1]}/{repository}"
        for blob in (manifest["config"], *manifest["layers"]):
            urllib.request.urlopen(f"{base}/blobs/uploads/?mount={blob['digest']}&from={source}", b"", 60).close()
        urllib.request.urlopen(urllib.request.Request(f"{base}/manifests/bench", json.dumps(manifest).encode(), {
            "Content-Type": manifest["mediaType"]}, method="PUT"), timeout=60).close()
        with (root / "archive").open("w+b") as archive:
            for words, streams in (([self.puller, "pull", self.cluster.oci_registry.split("/")[0], "oracle", root],
                                    {"stdout": archive}),
                                   ([self.release / "cocoon-qemu", "snapshot", "import"], {"stdin": archive})):
                done = subprocess.run(words, env={"COCOON_ROOT_DIR": str(root)}, stderr=subprocess.PIPE, check=False,
                                      **streams)
                if done.returncode:
                    raise Mismatch(f"0.4.0 cannot read {repository}:{tag}: {done.stderr.decode()}")
        return str(json.loads(http_get(f"{base}/blobs/{manifest['config']['digest']}"))["snapshotId"])

    def compare(self, repository: str, tag: str) -> int:
        """Returns the number of pages that were compared. No save may be in progress, since all dumps are deleted."""
        root = self.folder / "pulled"
        root.mkdir()
        dump = self.dumps / self._pull(repository, tag, root)
        [pulled] = (root / "snapshot/localfile").iterdir()
        count = sum(_compare(dump / name, pulled / name) for name in FILES)
        for folder in (root, *self.dumps.iterdir()):
            shutil.rmtree(folder)
        return count
