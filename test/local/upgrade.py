"""The data of an earlier release's `make up`, for `make upgrade-test`."""
import subprocess
import sys

from credential import credential_kept
from machine import REPO
from steps import claim, memory_kept, scale_pool, set_of

from scenario import expect

NO_HISTORY = 77


def fill_cache():
    """Returns the folder of 0.4.0."""
    built = subprocess.run([REPO / "hack/previous-release", "0.4.0"], stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == NO_HISTORY:
        print("up-test: skipped: it needs 0.4.0 in git history")
        sys.exit(0)
    built.check_returncode()
    return built.stdout.strip()


def from_0_4(m):
    """a running, a paused and a named snapshot's guest of 0.4.0's make up have their memory after today's"""
    def expect_programs(folder):
        m.run(f"for name in vk-cocoon cocoon-operator cocoon-qemu; do cmp {folder}/$name {m.data}/bin/$name; done")
    old = m.folder / "old"
    m.run(f"make down DELETE_DATA=1; cp -a {fill_cache()}/source {old}; make -C {old} up VARIANT=release")
    expect_programs(old / "build/release")
    running, paused = claim(m), claim(m, "paused")
    m.shell(f"""kubectl exec {running} -- sh -c 'echo in the snapshot > /dev/shm/mark'
                kubectl cocoon snapshot {set_of(running)} named --wait""")
    with memory_kept(m, running, paused):
        m.shell(f"kubectl cocoon suspend {set_of(paused)} --wait; rm -r {old}; make up")
        expect_programs(m.build)
        m.shell(f"kubectl exec {running} -- true; make down; make up")  # with a collection of the registry
        m.shell(f"kubectl cocoon wake {set_of(paused)} --wait; kubectl cocoon fork named fork --wait")
    expect("the fork's memory", m.shell("kubectl exec fork-0 -- cat /dev/shm/mark"), "in the snapshot")
    scale_pool(m, 1)
    m.shell("make up; kubectl cocoon claim python -- true")
    expect("the pool's sets that came from a snapshot", "python-boot-" in m.shell(
        "kubectl get cocoonsets -l cocoonset.cocoonstack.io/pool-name -o jsonpath='{..spec.fromSnapshot}'"), True)
    m.shell("kubectl delete cocoonset/fork cocoonclaim/paused cocoonsnapshot/named")
    with credential_kept(m, claim(m, "new")):  # the guests of 0.4.0 cannot install the CA
        m.run("make up")
    m.shell("kubectl delete cocoonclaim/new")
