"""Sets, pools and snapshots that a release has stored."""
import contextlib
import os

from cases import PATIENCE, SET, all_roles, cocoonset, expect, expect_in, is_ready
from claims import await_claim, cocoonpool, fill_pool, take
from cluster import wait
from encryption import ENCRYPT
from network_lab import INTERNET
from network_status import DEFAULT_DENY, await_enforcement
from old_releases import OLDEST_SUPPORTED
from rights import NAMESPACE
from tenants import render
from upgrade_daemons import BUILD, expect_program, is_from_before, previous_folder, supported_folder, switch_operator, upgrade_node

FORMATS = {"v1": {}, "v2": {"SNAPSHOT_ZSTD_LEVEL": "3"}, "v3": {"SNAPSHOT_FORMAT": "v3"}}


@contextlib.contextmanager
def saved_by_previous_release(case, name):
    """Guests of 0.1.0 run on during the push, and that work is in no snapshot. So each must resume at or above the counter
    that it had when the suspend was requested."""
    case.boot_ids()
    counters = {vm: case.watch.history(vm).highest for vm in map(case.vm_name, case.pods(name))}
    yield
    for vm, counter in counters.items() if os.environ["FROM_RELEASE"] == "0.1.0" else ():
        with case.watch.history(vm).lock:
            case.watch.history(vm).highest = counter


def resume(case, *names):
    for name in names:
        case.edit(name, suspend=False)
    for name in names:
        case.await_running(name)


def connections(case, timeout=5):
    """Whether they succeed to and from the guests. Each one's client is another guest, since its own host is always admitted."""
    guests = [case.cluster.guest(case.namespace, name) for name, pod in case.pods().items() if is_ready(pod)]
    for guest in guests:  # resumed guests may have swapped addresses, and simulated ones do not announce theirs
        guest.ip("neigh flush all")
    return {(guests[number - 1].reaches(guest.address, 8080, timeout=timeout), guest.reaches(INTERNET, 443, timeout=timeout))
            for number, guest in enumerate(guests)}


def expect_reachable(case):
    expect("connections to and from the guests succeed", connections(case), {(True, True)})


def expect_policy_denies(case):
    case.apply(DEFAULT_DENY)
    await_enforcement(case, ("True", "Enforced"), "running")
    expect("connections under the policy", connections(case, timeout=1), {(False, False)})
    case.kubectl("delete", "networkpolicy", DEFAULT_DENY["metadata"]["name"])
    await_enforcement(case, None, "running")


def move_between_releases(case, name, new, old):
    expect_program(old.vk, supported_folder())
    case.edit(name, nodeName=old.name)
    case.await_running_on(old, name)
    case.suspend(name)
    case.edit(name, nodeName=new.name, suspend=False)
    case.await_running_on(new, name)
    case.edit(name, nodeName=None)
    case.await_running(name)


def work(case):
    """Until the watch has seen, of each guest, a counter that no earlier snapshot has."""
    histories = [case.watch.history(case.vm_name(pod)) for pod in case.boot_ids()]
    before = [history.highest for history in histories]
    wait("the guests work", PATIENCE,
         lambda: case.boot_ids() and all(history.highest > old for history, old in zip(histories, before, strict=True)), 0.3)


def roll_back_and_upgrade(case, guests):
    """The CRDs stay, as after `helm rollback`."""
    for folder in (previous_folder(), BUILD):
        work(case)
        for name in ("suspended", "released"):
            case.suspend(name)
        expect_in("the guest record", case.snapshot_digest("released-0"),
                  case.cocoonset("released")["metadata"]["annotations"][SET + "snapshots"])
        switch_operator(case.cluster, folder)
        for node in case.nodes:
            upgrade_node(node, folder)
        resume(case, "suspended", "released")
        case.expect_kept(guests)
        expect_reachable(case)
    print(f"after a rollback and a second upgrade: the same {len(guests)} guests", flush=True)


def sets(case):
    """Running, suspended and released ones keep their pods and guests. The node has each release's default for the guests'
    network, which enforces NetworkPolicies only since 0.8.0."""
    source = case.add_node(VK_GUEST_NETWORK="")
    guests = case.start(all_roles("running"), all_roles("suspended"), cocoonset("released", hibernatePolicy="release"))
    for name in ("suspended", "released"):
        with saved_by_previous_release(case, name):
            case.suspend(name)
    uids, pids = case.uids(), source.guest_pids()
    snapshots = {pod: case.snapshot_digest(pod) for pod in guests}
    print(f"{os.environ['FROM_RELEASE']} left {len(pids)} guests running and {sum(map(bool, snapshots.values()))} hibernated,"
          f" in {len(uids)} pods", flush=True)
    yield

    def expect_untouched():
        case.await_running("running", lambda pod: pod["metadata"]["annotations"].get(SET + "disruption-policy") == "hibernate")
        case.await_phase("Suspended", "suspended")
        case.await_phase("Suspended", "released")
        expect("pods", case.uids(), uids)
        expect("processes of the guests", source.guest_pids(), pids)
        expect("snapshots", {pod: case.snapshot_digest(pod) for pod in guests}, snapshots)
        case.expect_kept({pod: boot_id for pod, boot_id in guests.items() if pod.startswith("running-")})
        expect_reachable(case)

    expect_untouched()
    upgrade_node(source)
    expect_policy_denies(case)
    expect_untouched()

    resume(case, "suspended", "released")
    case.expect_kept(guests)
    expect("pods", {pod: uid for pod, uid in case.uids().items() if pod != "released-0"}, uids)
    expect("processes of the guests that have ended", set(pids) - set(source.guest_pids()), set())
    expect_reachable(case)
    print(f"after the upgrade and a resume: the same {len(uids)} pods, the same {len(guests)} guests", flush=True)

    target = case.add_node(VK_GUEST_NETWORK="")
    move_between_releases(case, "released", source, target)
    case.expect_kept(guests)
    print("after a move to a node that is not yet upgraded, and back: the same guest", flush=True)

    upgrade_node(target)
    case.drain(source)
    for name in ("running", "suspended", "released"):
        case.await_running_on(target, name)
    case.expect_kept(guests)
    expect_reachable(case)
    print(f"after a drain: the same {len(guests)} guests on {target.name}", flush=True)
    if not is_from_before(OLDEST_SUPPORTED):
        roll_back_and_upgrade(case, guests)


def snapshot_formats(case):
    """A `:hibernate` in each format that the release writes, and a `:latest`, open from the registry alone."""
    node, guests = case.add_node(), {}
    formats = [name for name in FORMATS if name != "v3" or not is_from_before("0.2.0")] if is_from_before("0.8.0") else ["v3"]
    [original] = case.start(cocoonset("deleted", snapshotPolicy="always")).values()
    case.delete(name="deleted")
    wait("its :latest is pushed", PATIENCE, lambda: not case.pods("deleted") and case.snapshot_digest("deleted-0", "latest"))
    for name in formats:
        node.vk.env.update(FORMATS[name])
        upgrade_node(node, previous_folder())
        guests |= case.start(cocoonset(name, hibernatePolicy="release"))
        with saved_by_previous_release(case, name):
            case.suspend(name)
        expect_in("the format", f"snapshot.{name}+json", case.cluster.manifest(case.vm_name(f"{name}-0"), "hibernate")[0]["artifactType"])
    for name in node.snapshots():
        node.cocoon("snapshot", "rm", name)
    yield

    upgrade_node(node)
    resume(case, *formats)
    case.start(cocoonset("clone", agent={"mode": "clone", "image": case.vm_name("deleted-0")}))
    case.expect_kept({**guests, "clone-0": original})


def pool_and_encrypted_snapshots(case):
    """A claim keeps its guest, a new claim takes the pool's, and encrypted snapshots resume."""
    cluster = case.cluster
    cluster.apply(render(["encryption"], "encryption.mode=Encrypt", "registry.url=registry.example", f"node.namespace={NAMESPACE}"))
    node = case.add_node(**ENCRYPT)
    fill_pool(case, cocoonpool(case))
    claimed = take(case, "before")["setName"]
    wait("the pool is refilled", PATIENCE, lambda: sum(map(is_ready, case.pods().values())) == 2)
    guests = case.start(cocoonset("sealed", hibernatePolicy="release"))
    for name in (claimed, "sealed"):
        case.suspend(name)
    expect_in("the manifest", "+aes256gcm", str(cluster.manifest(case.vm_name("sealed-0"), "hibernate")[0]))
    node.cocoon("snapshot", "rm", case.vm_name("sealed-0"))
    uids, digest = case.uids(), case.snapshot_digest("sealed-0")
    yield

    upgrade_node(node)
    expect("pods", case.uids(), uids)
    expect_in("the guest record", digest, case.cocoonset("sealed")["metadata"]["annotations"][SET + "snapshots"])
    resume(case, claimed, "sealed")
    case.expect_kept(guests)
    expect("the set of the earlier claim", await_claim(case, "before")["setName"], claimed)
    expect("the pods of both claims", {f"{claimed}-0", take(case, "after")["setName"] + "-0"}, set(uids))
