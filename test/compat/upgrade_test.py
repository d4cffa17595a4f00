"""What each release has stored opens with this tree, on simulated guests. The later STOPS first take over from it.

Each part is a generator with a namespace and nodes of its own. It stores its data, yields while the CRDs and the operator
are upgraded, and then upgrades its nodes and opens the data. FROM_RELEASE=VERSION chooses one release."""
import concurrent.futures
import contextlib
import os
import pathlib
import subprocess
import sys

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "credentials", "e2b", "integration"))
import releases
from cases import Case, run_suite
from cluster import REPO, enter_namespace
from credential_lab import CredentialCluster
from old_releases import OLDEST_SUPPORTED, stops_after
from real_guests import allow_kubelet_access
from upgrade_copies import discarded_guest, periodic_copy
from upgrade_credential import stored_credential
from upgrade_daemons import BUILD, expect_daemons, install, is_from_before, previous_folder, take_over, upgrade_operator
from upgrade_e2b import e2b_sandboxes, python_of
from upgrade_sets import pool_and_encrypted_snapshots, sets, snapshot_formats
from upgrade_unfinished import half_finished_suspend, pending_read_back, pre_copy_of_a_lost_host

NO_HISTORY = 77  # exit status of hack/previous-release
# With the first release for each. The parts open in reverse order, so those that cannot wait for long come last.
PARTS = {sets: "0.1.0", snapshot_formats: "0.1.0", pool_and_encrypted_snapshots: "0.3.0", e2b_sandboxes: "0.5.0",
         stored_credential: "0.5.0", discarded_guest: "0.8.0",
         **dict.fromkeys((periodic_copy, pending_read_back, pre_copy_of_a_lost_host, half_finished_suspend), OLDEST_SUPPORTED)}


def install_previous_release(cluster):
    previous = previous_folder()
    cluster.crds, cluster.build = previous / "crds", cluster.dir / "bin"
    cluster.build.mkdir()
    allow_kubelet_access(cluster)
    for program in ("cocoon-sim", "kubectl-cocoon"):
        install(cluster, program, BUILD)
    for program in ("cocoon-operator", "vk-cocoon"):
        install(cluster, program, previous)


@contextlib.contextmanager
def across_upgrade(cluster, part):
    with Case(cluster, part.__name__, interval=0.1 if part is sets else 1) as case:
        with contextlib.contextmanager(part)(case):
            expect_daemons(case, previous_folder())
            yield
        expect_daemons(case, BUILD)
    print(f"kept from {os.environ['FROM_RELEASE']}: {part.__name__}", flush=True)


def upgrade(case):
    with contextlib.ExitStack() as parts:
        for part in (part for part, since in PARTS.items() if not is_from_before(since)):
            if part is stored_credential and "UPGRADE_WITHOUT_ROOT" in os.environ:
                print("skipped: stored_credential: the proxy for credentials needs root", flush=True)
            else:
                parts.enter_context(across_upgrade(case.cluster, part))
        take_over(case.cluster)
        upgrade_operator(case.cluster)


def from_each_release():
    """Each run has a network namespace of its own."""
    def run(release):
        return subprocess.call([sys.executable, *sys.argv], env=dict(os.environ, FROM_RELEASE=release))
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        statuses = list(pool.map(run, releases.versions()))
    failed = sum(status not in (0, NO_HISTORY) for status in statuses)
    print(f"upgrade: {statuses.count(0)} passed, {failed} failed")
    return int(failed > 0)


def build(release):
    built = subprocess.run([REPO / "hack/previous-release", release], stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == NO_HISTORY:
        print(f"skipped: the upgrade from {os.environ['FROM_RELEASE']}: {release} is not in git history")
        sys.exit(NO_HISTORY)
    if built.returncode:
        sys.exit(f"release {release} could not be built")
    return built.stdout.strip()


if __name__ == "__main__":
    if not os.environ.get("FROM_RELEASE"):
        sys.exit(from_each_release())
    if "PREVIOUS_RELEASE" not in os.environ:
        os.environ["PREVIOUS_RELEASE"] = build(os.environ["FROM_RELEASE"])
    for stop in stops_after(os.environ["FROM_RELEASE"]):
        build(stop)
    if not is_from_before("0.5.0"):
        python_of()  # may download, which the namespace cannot
    if os.geteuid():
        os.environ["UPGRADE_WITHOUT_ROOT"] = "1"  # in the namespace, every user has the id 0
    enter_namespace()
    sys.exit(run_suite([], alone=[upgrade], prepare=install_previous_release, cluster_class=CredentialCluster))
