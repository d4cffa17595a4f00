"""Full dumps of guests at the moment of each save, and their comparison with what a release reads."""
import collections
import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import tempfile

from bench import previous_release
from cluster import REPO, Cluster, Mismatch
from encryption import KEYS

RELEASE = os.environ.get("ORACLE_READER") or "0.8.0"
SOURCES = REPO / "test/vm"
FORMS = {"memory.base": "of mapped guests", "cow.qcow2": "of overlays"}


class WrongPages(Mismatch):
    """A snapshot differs from its guest."""


def install_tools(folder: pathlib.Path, runtime: pathlib.Path) -> None:
    """Makes the folder of guest_dumps.sh. runtime: a dynamically linked cocoon-qemu, as the VM host will see it."""
    (folder / "dumps").mkdir(parents=True)
    (folder / "settings").touch()
    (folder / "work").touch()
    (folder / "runtime").symlink_to(runtime)
    shutil.copy(previous_release(RELEASE) / "cocoon-qemu", folder / "previous")
    for name in ("cocoon", "dump", "meanwhile", "compare"):
        shutil.copy(SOURCES / "guest_dumps.sh", folder / name)
    gcc = ["gcc", "-D_GNU_SOURCE", "-U_FORTIFY_SOURCE", "-O2", "-o"]
    subprocess.run([*gcc, folder / "guest-pages", SOURCES / "guest_pages.c"], check=True)
    subprocess.run([*gcc, folder / "hooks.so", "-shared", "-fPIC", SOURCES / "dump_at_save.c", SOURCES / "kill_at_step.c"],
                   check=True)


def failure_of(message: str) -> Mismatch:
    """For a script that has run `compare`."""
    return WrongPages(message) if "wrong pages:" in message else Mismatch(message)


def counts_of(output: str) -> collections.Counter[str]:
    """What `compare` has checked."""
    pages, end, disk_pages, _, *forms = output.split()
    return collections.Counter({"snapshots": 1, "pages": int(pages) + int(disk_pages),
                                "with pages above 4 GiB": int(int(end) > 4 << 30), **{FORMS[form]: 1 for form in forms}})


class Dumps:
    """For the nodes of a cluster. `runtime` is for VK_COCOON_BIN."""

    def __init__(self, cluster: Cluster, namespace: str, runtime: pathlib.Path) -> None:
        self.cluster, self.namespace, self.folder = cluster, namespace, cluster.dir / namespace
        self.runtime, self.settings, self.puller = (self.folder / name for name in ("cocoon", "settings", "puller"))
        install_tools(self.folder, runtime)
        source = previous_release(RELEASE) / "source"
        flags = subprocess.check_output(
            ["make", "-s", "--eval=flags: ; @echo $(CPPFLAGS) $(LIB) $(LDLIBS)", "flags", "VARIANT=release"],
            cwd=source, text=True).split()
        subprocess.run(["gcc", "-pthread", "-o", self.puller, SOURCES / "snapshot_pull.c", *flags], cwd=source, check=True)

    def compare(self, repository: str, tag: str) -> collections.Counter[str]:
        """Pulls the snapshot without a cache. No save may be in progress, since all dumps are deleted."""
        key_name = self.cluster.manifest(repository, tag)[0]["annotations"].get("cocoonstack.snapshot.key")
        key = self.cluster.api.must("GET", f"{KEYS}/secrets/{key_name}")["data"]["key"] if key_name else ""
        host, _, prefix = self.cluster.oci_registry.partition("/")
        with tempfile.TemporaryFile(buffering=0) as archive:
            done = subprocess.run([self.puller, host, f"{prefix}/{repository}", tag, self.namespace, self.folder, key],
                                  stdout=archive, stderr=subprocess.PIPE, text=True, check=False)
            if done.returncode:
                raise Mismatch(f"{RELEASE} cannot pull {repository}:{tag}: {done.stderr}")
            archive.seek(0)
            with tarfile.open(fileobj=archive) as entries:
                envelope = entries.extractfile(entries.next() or "snapshot.json")
                assert envelope
                snapshot = json.load(envelope)["config"]["id"]
            archive.seek(0)
            done = subprocess.run([self.folder / "compare", snapshot], stdin=archive, capture_output=True, text=True,
                                  check=False)
        if done.returncode:
            raise failure_of(f"{repository}:{tag}: {done.stderr}")
        return counts_of(done.stdout) + collections.Counter(encrypted=int(bool(key)))
