#!/usr/bin/env python3
"""The procedures of the manual on real servers, read from its pages. Words on the command line choose cases."""
import contextlib
import json
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import Skipped  # noqa: E402
from cases import PATIENCE, Case, SharedCluster, Suite, all_roles, cocoonset, expect, expect_in, run_suites
from cluster import REPO, Node, enter_namespace, free_ports, http_get, wait
from encryption import ENCRYPT, ClusterWithKeys
from tenants import SYSTEM, User, helm_program
from test_named_snapshots import await_snapshot, steps, tags, take, work

SETS = ("demo", "released", "fork")


def block(page, heading, language="sh"):
    """The first block after the heading."""
    return re.search(rf"^#+ {heading}\n.*?```{language}\n(.*?)```", (REPO / "docs" / page).read_text(), re.S | re.M)[1]


def example(name):
    return (REPO / "examples/scripts" / name).read_text()


def bash(script, directory, environment, status=0):
    done = subprocess.run(["bash", "-ec", script], cwd=directory, env=environment, capture_output=True, text=True,
                          timeout=10 * PATIENCE, check=False)
    cause = done.stderr.strip().rpartition("\n")[2]  # the summary of .ci/run shows only the first lines of a failure
    expect(f"{cause}\nexit status of\n{script}\n{done.stdout}{done.stderr}", done.returncode, status)
    return done.stderr if status else done.stdout


def user_shell(case, backup=""):
    """Returns a function that runs a script with the role `edit` in the case's namespace."""
    cluster, user = case.cluster, User(case.cluster, case.namespace)
    cluster.kubectl("config", f"--kubeconfig={user.kubeconfig}", "set-context", "--current", f"--namespace={case.namespace}")
    home = cluster.dir / f"home-{case.namespace}"
    (home / ".config/containers").mkdir(parents=True, exist_ok=True)
    (home / ".config/containers/registries.conf").write_text(f'[[registry]]\nlocation = "{cluster.oci_registry}"\ninsecure = true\n')
    environment = dict(cluster.env, HOME=str(home), KUBECONFIG=str(user.kubeconfig), PATH=f"{cluster.build}:{cluster.env['PATH']}",
                       NAMESPACE=case.namespace, REGISTRY_URL=cluster.oci_registry, BACKUP=str(backup))
    return lambda script, status=0: bash(script, home, environment, status)


@contextlib.contextmanager
def another_cluster(case, cluster_class, **environment):
    cluster = cluster_class(case.cluster.dir / case.namespace)
    cluster.env.update(environment)
    try:
        cluster.start_servers()
        yield cluster
    finally:
        statuses = cluster.stop(remove=False)
    expect("daemons that failed", [name for name, status in statuses.items() if status], [])


def back_up(case, backup):
    """Each role and policy. A named snapshot has the guests before their one step of work. Returns the shell and the boot ids."""
    case.start(all_roles(snapshotPolicy="main-only"), cocoonset("released", snapshotPolicy="always", hibernatePolicy="release"))
    take(case, "early", "released")
    guests = case.start(cocoonset("fork", snapshotPolicy="never", fromSnapshot="early"))
    for name in SETS:
        work(case, name)
    shell = user_shell(case, backup)
    shell(example("backup.sh"))
    return shell, guests


def restore(case, backup, guests, newer=()):
    """newer: the pods whose host has a snapshot with a second step of work."""
    user_shell(case, backup)(example("restore.sh"))
    for name in SETS:
        case.await_running(name)
    case.expect_kept(guests)
    expect("work in each guest", steps(case, None), {pod: 2 if pod in newer else 1 for pod in guests})
    await_snapshot(case, "early")
    case.start(cocoonset("late", fromSnapshot="early"))
    expect("a fork of the restored snapshot", (case.boot_ids()["late-0"], steps(case, "late")), (guests["released-0"], {"late-0": 0}))


def new_cluster(case, settings=None, number=100):
    case.add_node(**settings or {})
    backup = case.cluster.dir / f"backup of {case.namespace}"
    _, guests = back_up(case, backup)
    with another_cluster(case, ClusterWithKeys) as cluster:
        if settings == ENCRYPT:
            expect("manifests are encrypted", {"+aes256gcm" in path.read_text() for path in backup.glob("*/manifest.json")}, {True})
            for heading, where in (("Back up the keys", case.cluster), ("Restore the keys", cluster), ("Restore the keys", case.cluster)):
                bash(block("reference/snapshots.md", heading), case.cluster.dir, dict(where.env, KEYS="keys.json"))
        cluster.start_daemons()
        node = Node(cluster, number)  # both clusters' bridges are in one network namespace
        node.vk.env.update(settings or {}, VK_NODE_POOL=case.pool, KUBECONFIG=str(cluster.agent.kubeconfig))
        cluster.nodes.append(node.start())
        with Case(cluster, case.namespace) as moved:
            moved.nodes.append(node)
            restore(moved, backup, guests)


def new_cluster_encrypted(case):
    new_cluster(case, ENCRYPT, 101)


def deleted_namespace(case):
    """The guests work on after the backup, so the registry and the host are left with other states than the backup's."""
    case.add_node()
    backup = case.cluster.dir / "backup"
    shell, guests = back_up(case, backup)
    shell("kubectl cocoon wake --all --wait")
    for name in SETS:
        case.await_running(name)
        work(case, name)
    expect_in("a restore over existing sets", "already has CocoonSets", shell(example("restore.sh"), status=1))
    case.suspend("released")
    case.api.must("DELETE", case.core)
    wait("the namespace is gone", 2 * PATIENCE, lambda: not case.api.get(case.core), 0.5)
    expect("tags", tags(case), {case.vm_name(pod): ["latest"] for pod in ("demo-0", "released-0")})
    case.stack.close()  # its watch would take the return to the backup for a loss
    with Case(case.cluster, case.namespace) as again:
        again.nodes += case.nodes
        restore(again, backup, guests, newer=["released-0"])


def overwritten_tag(case):
    """The restore replaces a tag that is newer than the backup. That memory can still be forked."""
    case.add_node()
    guests = case.start(cocoonset("released", hibernatePolicy="release"))
    shell = user_shell(case, case.cluster.dir / "older backup")
    shell(example("backup.sh"))
    shell("kubectl cocoon wake --all --wait")
    case.await_running("released")
    work(case, "released")
    case.suspend("released")
    shell("kubectl delete cocoonset released --cascade=orphan")
    shell(example("restore.sh"))
    [kept] = shell("kubectl get cocoonsnapshots -o jsonpath={.items[*].metadata.name}").split()
    await_snapshot(case, kept)
    case.start(cocoonset("newer", fromSnapshot=kept))
    expect("a fork of the kept snapshot", (case.boot_ids()["newer-0"], steps(case, "newer")), (guests["released-0"], {"newer-0": 1}))


def golden_snapshot(case):
    case.add_node()
    guests = case.start(cocoonset("builder"))
    work(case, "builder")
    user_shell(case)(block("reference/snapshots.md", "A golden snapshot"))
    case.delete(name="builder")
    with Case(case.cluster, "clones") as other:
        other.add_node(VK_NODE_POOL="default")
        User(other.cluster, other.namespace).kubectl("apply", "-f", "-", input=block("reference/snapshots.md", "A golden snapshot", "yaml"))
        other.await_running("from-golden")
        other.expect_kept({"from-golden-0": guests["builder-0"]})
        expect("work in the clone", steps(other, None), {"from-golden-0": 1})


def helm_upgrade(case):
    """No kubelet runs here, so Helm waits for no pod and runs no hook. test_readme.py builds and pushes real images."""
    def push_images(digit):
        images = {key: {"repository": f"registry.example/acme/{key}", "tag": digit, "digest": "sha256:" + digit * 64}
                  for key in ("operator", "node")}
        (cluster.dir / "build/images/values.yaml").write_text(json.dumps({key: {"image": image} for key, image in images.items()}))
        return {f"{image['repository']}@{image['digest']}" for image in images.values()}

    def helm(script):
        [command] = re.findall(r"^helm (.*?)(?: &&)?$", script, re.M)
        return bash(f'"$HELM" {command.replace("--wait", "--no-hooks")}', cluster.dir, dict(cluster.env, HELM=helm_program()))

    def expect_installed(images):
        text = cluster.kubectl("get", "deployments,daemonsets", "-A", "-o", "yaml") + helm(f"helm get hooks cocoon -n {SYSTEM}")
        expect("images", set(re.findall(r'^ +image: "?([^"\s]+)', text, re.M)), images)
        expect_in("the user's other values", "registry.example/snapshots", text)

    with another_cluster(case, SharedCluster, KUBE_PARTS="apiserver", KUBE_APISERVER_FLAGS="--allow-privileged=true") as cluster:
        (cluster.dir / "build/images").mkdir(parents=True)
        (cluster.dir / "charts").symlink_to(REPO / "charts")
        previous = cluster.dir / "previous.tgz"
        if subprocess.run(["git", "archive", "-o", previous, "84b05be4:charts"], cwd=REPO, check=False).returncode:
            raise Skipped("the history lacks 0.8.0")
        old = push_images("2")
        helm(f"helm upgrade --install cocoon {previous} -n {SYSTEM} --create-namespace --skip-crds --no-hooks -f build/images/values.yaml"
             " --set 'registry.url=registry.example/snapshots,activator.enabled=true,hosts.prepare=false,node.guestNetwork.cidrs={10.90.0.0/16}'")
        new = push_images("3")
        helm(block("reference/upgrade.md", "Run the upgrade"))
        expect_installed(new)
        helm(block("reference/upgrade.md", "Rolling back"))
        expect_installed(old)


def another_registry(case):
    """No kubelet runs here. So doctor checks the upgrade in place of Helm's hook, and the test restarts the daemons."""
    cluster, node, address = case.cluster, case.add_node(), f"127.0.0.1:{free_ports(1)[0]}"
    old, new, home = cluster.oci_registry, f"{address}/moved/snapshots", cluster.dir / "administrator"
    (home / ".config/containers").mkdir(parents=True)
    (home / ".config/containers/registries.conf").write_text("".join(f'[[registry]]\nlocation = "{each}"\ninsecure = true\n' for each in (old, new)))
    (home / "registry.yaml").write_text("registry: {open: true}\nnode: {enabled: false, guestNetwork: {cidrs: [10.90.0.0/16]}}\n")
    for folder in ("charts", "examples"):
        (home / folder).symlink_to(REPO / folder)
    environment = dict(cluster.env, HOME=str(home), PATH=f"{cluster.build}:{cluster.env['PATH']}", HELM=helm_program(), OLD=old, NEW=new,
                       CATALOG=f"curl -fsS {cluster.registry_url}/v2/_catalog | jq -r '.repositories[]'")
    script = block("reference/registries.md", "Moving to another registry")
    copy, values, wake = re.fullmatch(r"(.*) &&\nhelm upgrade ([^\n]*) &&\nkubectl rollout [^\n]*\n(.*)", script, re.S).groups()
    template = '"$HELM" template ' + values.replace("--reset-then-reuse-values", "").replace("--wait", "")

    def check(status):
        return bash(f"{template} > next.yaml; kubectl cocoon doctor --upgrade next.yaml >&2", home, environment, status)

    case.start(all_roles(), cocoonset("released", hibernatePolicy="release"), cocoonset("paused", hibernatePolicy="release"))
    take(case, "early", "released")
    guests = case.boot_ids()
    case.suspend("paused")
    bash(f'kubectl create namespace {SYSTEM} --dry-run=client -o yaml | kubectl apply -f -\n'
         f'{template} --set registry.url="$OLD" -s templates/operator-deployment.yaml | kubectl create -f -', home, environment)
    previous, cluster.registry = cluster.registry, cluster.new_registry("new-registry", address).start()
    try:
        wait("the new registry", PATIENCE, lambda: http_get(f"http://{address}/v2/") is not None)
        refusal = check(1)
        for part in (":hibernate of CocoonSet another-registry/paused", "of CocoonSnapshot another-registry/early"):
            expect_in("the refusal of the empty registry", part, refusal)
        bash(copy, home, environment)
        case.edit("released", suspend=False)
        case.await_running("released")
        work(case, "released")
        case.suspend("released")
        expect_in("the refusal of an outdated copy", "another-registry/released (it has an older one)", check(1))
        bash(copy, home, environment)
        check(0)
        bash(f"skopeo inspect --raw docker://$NEW/cocoon-image-owners:{case.namespace}", home, environment)
        for daemon in (cluster.operator, node.vk):
            expect(f"exit status of {daemon.name}", daemon.stop(), 0)
    finally:
        previous.kill()
    cluster.oci_registry, cluster.registry_url = new, f"http://{address}"
    cluster.operator.env["OCI_REGISTRY"] = new
    cluster.start_operator()
    node.vk.env["OCI_REGISTRY"] = new
    node.vk.start()
    bash(wake, home, environment)
    expect("the set that its user had paused", cluster.cocoonset("paused", case.namespace)["spec"]["suspend"], True)
    case.edit("paused", suspend=False)
    for name in ("demo", "released", "paused"):
        case.await_running(name)
    case.expect_kept(guests)
    expect("the work between the two copies", steps(case, "released"), {"released-0": 1})
    case.add_node(VK_NODE_POOL="empty")  # this host has no local copy
    case.start(cocoonset("late", fromSnapshot="early", nodePool="empty"))
    expect("a fork of the moved snapshot", (case.boot_ids()["late-0"], steps(case, "late")), (guests["released-0"], {"late-0": 0}))


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(Suite([new_cluster, new_cluster_encrypted, deleted_namespace, overwritten_tag, golden_snapshot, helm_upgrade],
                              cluster_class=ClusterWithKeys),
                        Suite([another_registry], cluster_class=ClusterWithKeys)))  # it suspends every set of the cluster
