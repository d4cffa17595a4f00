"""Each way to get a sandbox, crossed with the terms that must hold for it through a pause, a stop and a restored backup.

The guests are simulated. The firewall, the credential proxy, the admission policies and all clients are real."""
import concurrent.futures
import dataclasses
import datetime
import json
import re
import time
import types
from unittest import mock

import e2b
import harness
from checks import create as create_with_sdk
from checks import expect_response
from cocoon_sandbox import ConditionError, Unsupported, attach, create
from local import deadlines

import lab_dns
from cases import PATIENCE, SET, cocoonset, expect, expect_in
from claims import await_claim, await_pool, claims_of, cocoonclaim, cocoonpool, fill_pool, pools_of
from client_cases import Tenant, raised
from client_forks import plugin
from cluster import IMAGE, wait
from credential_lab import CredentialCluster, Lab, egress, eventually, served
from https_probe import API, RELAYED, UNLISTED
from tenants import NODES, account_with_rules, attempt, refusal
from test_claims import rule
from test_guest_sizes import operator_of
from test_manual import example, user_shell

POOL_MINUTES, LEFT_MINUTES, STOP_MINUTES, PORT = 120, 50, 600, 8000
BOTH, ONE = (API, RELAYED), (API,)
LABEL = {"cocoon-restricted-claim": "true"}  # the clients of 0.8.0 write it
ONLY_API = {"deny_out": ["0.0.0.0/0"], "allow_out": [API]}


@dataclasses.dataclass(frozen=True)
class Terms:
    minutes: int | None  # until its end; None = it has none
    restored_minutes: int | None
    names: tuple  # that it resolves
    is_reachable: bool  # by another guest and by a pod
    variables: str  # a literal, a key of the claim's Secret, and one of the pool's
    credential: str


TABLE = {
    "claim": Terms(LEFT_MINUTES, POOL_MINUTES, BOTH, False, "given own shared", "own-key"),
    "claim with domains": Terms(90, 90, ONE, True, "given - shared", "pool-key"),
    "create": Terms(30, 30, ONE, False, "given own -", "own-key"),
    "fork": Terms(LEFT_MINUTES, POOL_MINUTES, BOTH, False, "given own shared", "own-key"),
    "fork of the claim with domains": Terms(90, 90, ONE, True, "given - shared", "pool-key"),
    "fork by the plugin": Terms(LEFT_MINUTES, POOL_MINUTES, BOTH, False, "given own shared", "own-key"),
    "copy of a snapshot": Terms(None, None, BOTH, False, "given own shared", "own-key"),
    "E2B": Terms(20, 20, BOTH, False, "given - shared", "pool-key"),
    "E2B, restricted": Terms(LEFT_MINUTES, POOL_MINUTES, ONE, False, "given - shared", "pool-key"),
    "E2B, fork": Terms(LEFT_MINUTES, POOL_MINUTES, ONE, False, "given - shared", "pool-key"),
    "E2B, copy of a snapshot": Terms(POOL_MINUTES, POOL_MINUTES, ONE, False, "new - shared", "pool-key")}


class TermsCluster(harness.SimulatedCluster, CredentialCluster):
    pass


def start(case, **host):
    case.watch.interval = 2
    case.kubectl("create", "role", "secrets", "--verb=get,list,watch,update,patch", "--resource=secrets")
    case.kubectl("create", "rolebinding", "agent", "--role=secrets", f"--serviceaccount={NODES}:vk-cocoon")
    lab = Lab(case)
    lab.add_host(**host)
    for name in ("own", "shared"):
        case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": name}, "stringData": {name.upper(): name}})
    return lab, Tenant(case)


def text_of(seconds):
    return time.strftime("%FT%TZ", time.gmtime(seconds))


def each(function, items):
    with concurrent.futures.ThreadPoolExecutor(4) as threads:
        return list(threads.map(function, items))


def resolved(machine):
    return tuple(name for name in (*BOTH, UNLISTED) if machine.resolve(name).addresses)


class Ours:
    def __init__(self, user, name):
        self.user, self.name = user, name
        self.set_name = self.attach().set_name

    def attach(self):
        return attach(self.name, sessions=False, **self.user.access)

    def end(self):
        return self.attach().summary.end

    def shell(self, script):
        return self.attach().shell(script).text

    def pause_and_resume(self):
        self.attach().pause()
        self.attach().resume()


class OfSdk:
    def __init__(self, tenant, sandbox, timeout):
        self.tenant, self.id, self.timeout = tenant, sandbox.sandbox_id, timeout
        self.set_name = tenant.set_of(sandbox)["metadata"]["name"]

    def end(self):
        listed, = [found.end_at for found in e2b.Sandbox.list(**self.tenant.options).next_items() if found.sandbox_id == self.id]
        expect("the end in the list", listed, e2b.Sandbox.get_info(self.id, **self.tenant.options).end_at)
        return listed

    def shell(self, script):
        return e2b.Sandbox.connect(self.id, 1, **self.tenant.options).commands.run(script).stdout

    def pause_and_resume(self):
        e2b.Sandbox.pause(self.id, **self.tenant.options)
        e2b.Sandbox.connect(self.id, self.timeout, **self.tenant.options)


def use_up_time(case, claim):
    """So that the remaining time differs from the pool's duration."""
    case.api.merge(f"{claims_of(case)}/{claim}/status", {"status": {"deadline": text_of(time.time() + 60 * LEFT_MINUTES)}})


def make_ours(case, user):
    given = {"env": {"GIVEN": "given"}}
    own = {**given, "secrets": "own", "pod_labels": {"tier": "closed"}, "credentials": {API: "own-key"}}
    narrowed = user.claim("base", domains=ONE, shutdown_time="90m", **given)
    expect("the claim with domains has a warm guest", await_claim(case, narrowed.name)["warm"], True)
    claimed = user.claim("base", **own)
    use_up_time(case, claimed.name)
    plugin(user, "fork", claimed.set_name, "live", "--wait")
    plugin(user, "fork", claimed.snapshot("saved"), "copy", "--wait")
    user.kubectl("label", "cocoonset", "live", "copy", "app.kubernetes.io/managed-by=cocoon-sandbox")
    created = create(IMAGE, domains=ONE, shutdown_time="30m", spec={"nodePool": case.pool}, **own, **user.access)
    names = {"claim": claimed.name, "claim with domains": narrowed.name, "create": created.name,
             "fork": claimed.fork().name, "fork of the claim with domains": narrowed.fork().name,
             "fork by the plugin": "live", "copy of a snapshot": "copy"}
    return {row: Ours(user, name) for row, name in names.items()}


def make_with_sdk(case, tenant):
    given, long = {"envs": {"GIVEN": "given"}}, 2 * 60 * POOL_MINUTES
    restricted = create_with_sdk(tenant, network=ONLY_API, timeout=long, **given)
    use_up_time(case, f"e2b-{restricted.sandbox_id[:16]}")
    copy = create_with_sdk(tenant, restricted.create_snapshot().snapshot_id, timeout=long, envs={"GIVEN": "new"})
    return {"E2B": OfSdk(tenant, create_with_sdk(tenant, timeout=1200, **given), 1200),
            "E2B, restricted": OfSdk(tenant, restricted, long),
            "E2B, fork": OfSdk(tenant, restricted.fork(timeout=long)[0], long),
            "E2B, copy of a snapshot": OfSdk(tenant, copy, long)}


def stop_installation(case):
    """The steps of make up for time limits, STOP_MINUTES after both daemons have stopped."""
    def call(_data, method, path, body=None):
        return json.dumps(case.api.merge(path, body) if method == "PATCH" else case.api.must(method, path))
    data = types.SimpleNamespace(state=types.SimpleNamespace(claim_seconds={}), save=lambda: None)
    with case.cluster.operator_stopped(), mock.patch.object(deadlines.api, "call", call):
        expect("exit status of the node agent", case.nodes[0].vk.stop(), 0)
        later = types.SimpleNamespace(**{**vars(time), "time": lambda: time.time() + 60 * STOP_MINUTES})
        with mock.patch.object(deadlines, "time", later):
            for _ in range(2):  # the first make up is interrupted
                deadlines.pause(data)
                deadlines.resume(data)
        case.nodes[0].vk.start()


def restore_old_backup(case):
    """With the manual's scripts. All its limits have ended two days ago. Returns when the restore began."""
    def age(found):
        return found[1] + text_of(datetime.datetime.fromisoformat(found[2]).timestamp() - 3 * 86400)
    shell, objects = user_shell(case, case.cluster.dir / "backup"), case.cluster.dir / "backup/objects.json"
    shell(example("backup.sh"))
    case.kubectl("delete", "cocoonpools,cocoonclaims,cocoonsets,cocoonsnapshots", "--all")
    objects.write_text(re.sub(r'("(?:shutdownTime|deadline)": ")([^"]+)', age, objects.read_text()))
    began = time.time()
    shell(example("restore.sh"))
    return began


def every_way_keeps_its_terms(case):
    lab, user = start(case)
    tenant, began = harness.Tenant(case), time.time()
    keys = {served(lab.add_secret(name)): name for name in ("own-key", "pool-key")}
    fill_pool(case, cocoonpool(case, "base", maxClaimDuration=f"{POOL_MINUTES}m", claimLabels=["tier"], template={
        "denyIngress": False, "egress": egress({API: "pool-key"}, RELAYED), "agent": {"envFrom": [{"secretRef": {"name": "shared"}}]}}))
    case.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "closed"},
                "spec": {"podSelector": {"matchLabels": {"tier": "closed"}}}})
    case.start(cocoonset("neighbour"))
    pod = case.cluster.add_pod(case.namespace, "pod")
    boxes = make_ours(case, user) | make_with_sdk(case, tenant)
    expect_response(tenant.rest("POST", "/sandboxes", {"templateID": "saved"}), 403, "names a Secret")
    case.api.merge(f"{pools_of(case)}/base", {"spec": {"replicas": 0}})
    await_pool(case, "Full", 0, "base")
    wait("only the sandboxes and their neighbour run", PATIENCE, lambda: len(case.pods()) == len(TABLE) + 1)

    def await_guests():
        for name in ("neighbour", *(box.set_name for box in boxes.values())):
            case.await_running(name)
    await_guests()
    guests = case.boot_ids()

    def reachers(row):
        guest = case.cluster.guest(case.namespace, f"{boxes[row].set_name}-0")
        with guest.listen(PORT):
            expect("its host reaches it", case.nodes[0].machine.reaches(guest.address, PORT, timeout=PATIENCE), True)
            return [other.reaches(guest.address, PORT) for other in (case.cluster.guest(case.namespace, "neighbour-0"), pod)]

    def check(stage, minutes_of, since):
        def check_end(row):
            end, minutes = boxes[row].end(), minutes_of(TABLE[row])
            is_right = since - 5 <= end.timestamp() - 60 * minutes <= time.time() + 5 if end and minutes else end == minutes
            expect(f"the end {end} is after {minutes} minutes", is_right, True)
            return True

        def check_row(row):
            terms, guest, what = TABLE[row], lab.guest(boxes[row].set_name), f"{row}, {stage}"
            expect(f"{what}: names", resolved(guest.machine), terms.names)
            if terms.is_reachable:
                eventually(f"{what}: ingress", lambda: reachers(row), [True, True])
            else:
                expect(f"{what}: ingress", reachers(row), [False, False])
            expect(f"{what}: variables", boxes[row].shell("echo ${GIVEN--} ${OWN--} ${SHARED--}").strip(), terms.variables)
            expect(f"{what}: credential", keys.get(guest.ask()), terms.credential)
            wait(f"{what}: time limit", PATIENCE, lambda: check_end(row), 0.5)  # the summary lags
        await_guests()
        each(check_row, TABLE)
        case.expect_kept(guests)

    check("when new", lambda terms: terms.minutes, began)
    each(lambda box: box.pause_and_resume(), boxes.values())
    check("after a pause", lambda terms: terms.minutes, began)
    stop_installation(case)
    for box in boxes.values():
        wait("the node serves again", PATIENCE, lambda box=box: lab.guest(box.set_name).ask() in keys, 0.5)
    check("after a stop", lambda terms: terms.minutes and terms.minutes + STOP_MINUTES, began)
    with boxes["fork of the claim with domains"].attach().fork() as late:
        expect("the end of a fork after the stop", late.summary.end, boxes["fork of the claim with domains"].end())
    case.await_deleted(late.name)
    began = restore_old_backup(case)
    for claim in user.claims():
        await_claim(case, claim["metadata"]["name"])
    for box in boxes.values():
        lab.await_reason("Ready", box.set_name)
    check("after a restore", lambda terms: terms.restored_minutes, began)

    closed = {"matchExpressions": [{"key": "cocoonset.cocoonstack.io/deny-ingress", "operator": "Exists"}]}
    case.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "open-sandboxes"},
                "spec": {"podSelector": closed, "ingress": [{}]}})
    eventually("ingress with a policy that admits all", lambda: reachers("E2B"), [True, True])


def guests_of_one_sandbox_reach_each_other(case):
    _, user = start(case)
    fill_pool(case, cocoonpool(case, "base", {"toolboxes": ["shell"]}, whenEmpty="Wait"))
    tenant = harness.Tenant(case)
    one, other = (tenant.set_of(create_with_sdk(tenant))["metadata"]["name"] for _ in range(2))
    main, toolbox, stranger = (case.cluster.guest(case.namespace, name) for name in (f"{one}-0", f"{one}-shell", f"{other}-0"))
    labels = case.pods()[f"{one}-0"]["metadata"]["labels"]
    with main.listen(PORT), toolbox.listen(PORT):
        eventually("within the set", lambda: [main.reaches(toolbox.address, PORT), toolbox.reaches(main.address, PORT)], [True] * 2)
        expect("from another sandbox", [stranger.reaches(guest.address, PORT) for guest in (main, toolbox)], [False] * 2)
    fill_pool(case, cocoonpool(case, "closed"))
    warm = case.cluster.guest(case.namespace, next(name for name in case.pods() if name.startswith("closed-")))
    with warm.listen(PORT):
        expect("a warm guest", stranger.reaches(warm.address, PORT), False)
    for pod, change in ((one, {SET + "deny-ingress": None}), (other, {SET + "name": labels[SET + "name"]})):
        refusal(attempt(user, "PATCH", f"{case.core}/pods/{pod}-0", {"metadata": {"labels": change}}))


def a_claim_only_narrows(case):
    _, user = start(case)
    author = account_with_rules(case, "author", rule("cocoonclaims", "create", "patch"))
    script = f"""import socket, time
server = socket.socket(type=socket.SOCK_DGRAM)
server.sendto({lab_dns.query(RELAYED)}, ("{case.nodes[0].gateway}", 53))
print(server.recv(512)[3] & 15, flush=True)
time.sleep(9999)"""
    fill_pool(case, cocoonpool(case, commandStart="OnClaim", template={
        "egress": egress({}, *BOTH), "agent": {"command": ["python3", "-c", script]}}))
    raised(ConditionError, f"does not allow {UNLISTED}", user.claim, domains=[API, UNLISTED])
    raised(ConditionError, "does not allow port 22", user.claim, domains=f"{API}:22")
    raised(ValueError, "without a scheme", user.claim, domains=[f"https://{API}/"])
    author.api.must("POST", claims_of(case), cocoonclaim("x", egress=egress({API: "own"}), denyIngress=True, podLabels=LABEL))
    status = await_claim(case, "x")
    expect("a warm guest, and its list without the credential", (status["warm"], case.cocoonset(status["setName"])["spec"]["egress"]),
           (True, {"domains": [{"name": API, "ports": [443]}]}))
    eventually("the command's first query", lambda: case.kubectl("logs", status["podName"]), f"{lab_dns.NXDOMAIN}\n")
    for change in ({"egress": None}, {"egress": egress({}, *BOTH)}, {"denyIngress": False}):
        expect_in("the refusal", "immutable", attempt(author, "PATCH", f"{claims_of(case)}/x", {"spec": change})[1]["message"])
    with user.claim(domains=[]) as closed:
        expect("names with an empty list", resolved(case.cluster.guest(case.namespace, closed.pod_name)), ())


def a_node_without_rules_keeps_its_warm_guest(case):
    lab, user = start(case, VK_GUEST_NETWORK="Off")
    fill_pool(case, cocoonpool(case, whenEmpty="Wait"))
    capable = lab.add_host()
    with user.claim(domains=ONE) as box:
        guest = case.cluster.guest(case.namespace, box.pod_name)
        expect("its host and names", (guest.host.name, resolved(guest)), (capable.name, ONE))


def an_older_operator_is_noticed(case):
    """It would hand out a guest without the claim's restrictions."""
    _, user = start(case)
    with operator_of(case.cluster, "0.5.0"):
        fill_pool(case, cocoonpool(case))
        raised(Unsupported, "CRDs of 0.8.0", user.claim, domains=ONE, secrets="own")
        wait("the claim is deleted", PATIENCE, lambda: not case.api.get(claims_of(case))["items"])
        tenant = harness.Tenant(case)
        for template, needed in (("pool", "CRDs of 0.8.0"), (user.claim().snapshot(), "CRDs after 0.8.0")):
            expect_response(tenant.rest("POST", "/sandboxes", {"templateID": template}), 501, needed)
