"""The data of an earlier release's `make up`, for `make upgrade-test`."""
import contextlib
import subprocess
import sys
import tempfile

from credential import credential_kept
from e2b_sdks import sandbox_kept, sdk_folder
from machine import REPO
from steps import claim, memory_kept, scale_pool, set_of

from scenario import expect

NO_HISTORY = 77


def folder_of(version):
    built = subprocess.run([REPO / "hack/previous-release", version], stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == NO_HISTORY:
        print(f"skipped: up-test: {version} is not in git history")
        sys.exit(0)
    built.check_returncode()
    return built.stdout.strip()


def fill_cache(version, wants_e2b=False):
    """With that release's own scripts, since its downloads and their places in the cache may differ from today's."""
    script = "hack/python-client; hack/default-image; hack/kube build; hack/kube helm"
    if wants_e2b:
        script += '; hack/default-image base; hack/e2b-server "$0/server"'
        sdk_folder("python")
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run(["sh", "-ec", script, scratch], cwd=f"{folder_of(version)}/source", check=True,
                       stdout=subprocess.DEVNULL)


def _expect_programs(m, folder):
    m.run(f"for name in vk-cocoon cocoon-operator cocoon-qemu; do cmp {folder}/$name {m.data}/bin/$name; done")


def _install(m, version, settings=""):
    old = m.folder / "old"
    m.run(f"make down DELETE_DATA=1; cp -a {folder_of(version)}/source {old}; make -C {old} up VARIANT=release {settings}")
    _expect_programs(m, old / "build/release")
    m.run(f"rm -r {old}")


def _upgrade(m, running):
    m.run("make up")
    _expect_programs(m, m.build)
    m.shell(f"kubectl exec {running} -- true; make down; make up")  # with a collection of the registry


@contextlib.contextmanager
def _guests_kept(m):
    """A running guest, whose pod it yields, a paused one and a named snapshot. Afterwards the pool must refill."""
    running, paused = claim(m), claim(m, "paused")
    m.shell(f"""kubectl exec {running} -- sh -c 'echo in the snapshot > /dev/shm/mark'
                kubectl cocoon snapshot {set_of(running)} named --wait""")
    with memory_kept(m, running, paused):
        m.shell(f"kubectl cocoon suspend {set_of(paused)} --wait")
        yield running
        m.shell(f"kubectl cocoon wake {set_of(paused)} --wait; kubectl cocoon fork named fork --wait")
    expect("the fork's memory", m.shell("kubectl exec fork-0 -- cat /dev/shm/mark"), "in the snapshot")
    scale_pool(m, 1)
    m.shell("make up; kubectl cocoon claim python -- true")
    expect("the pool's sets that came from a snapshot", "python-boot-" in m.shell(
        "kubectl get cocoonsets -l cocoonset.cocoonstack.io/pool-name -o jsonpath='{..spec.fromSnapshot}'"), True)
    m.shell("kubectl delete cocoonset/fork cocoonclaim/paused cocoonsnapshot/named")


def from_0_4(m):
    """a running, a paused and a named snapshot's guest of 0.4.0's make up have their memory after today's"""
    _install(m, "0.4.0")
    with _guests_kept(m) as running:
        _upgrade(m, running)
    with credential_kept(m, claim(m, "new")):  # the guests of 0.4.0 cannot install the CA
        m.run("make up")
    m.shell("kubectl delete cocoonclaim/new")


def from_0_5(m):
    """the guests, a named snapshot, a credential and an E2B sandbox of 0.5.0's make up work after today's"""
    _install(m, "0.5.0", "E2B=1")
    with _guests_kept(m) as running, credential_kept(m, running), sandbox_kept(m):
        _upgrade(m, running)
