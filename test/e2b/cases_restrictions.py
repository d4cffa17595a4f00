"""An option that restricts a sandbox is enforced or refused, and copies keep it."""
import contextlib
import json
import random

import harness
from cases_envd import raised
from checks import claims, create, expect_response, own_replica, program_after
from cocoon_sandbox.integrations.e2b import options, records, snapshots, specs, tokens
from cocoon_sandbox.integrations.e2b.errors import Refusal

import lab_dns as dns
from cases import PATIENCE, expect, expect_in
from claims import cocoonpool
from cluster import wait

ALL = ["0.0.0.0/0"]
NAMES = ["a.example.com", "b.example.com"]
KEEPS_OBJECTS = "from cocoon_sandbox._objects import Objects; Objects.delete = lambda *_: None"


def unsupported_is_refused(case):
    tenant = harness.Tenant(case)
    case.apply(cocoonpool(case, "base", {"egress": {"domains": [{"name": "*.example.com"}]}}, replicas=0))
    for body, words in (
            ({"readOnly": False}, "readOnly is not supported"), ({"network": {"denyIn": []}}, "network.denyIn"),
            ({"network": {"denyOut": ["203.0.113.1"]}}, "NetworkPolicy"),
            ({"network": {"allowOut": NAMES}}, "deny all"),
            ({"network": {"denyOut": ALL, "allowOut": ["203.0.113.1"]}}, "domain names"),
            ({"network": {"denyOut": ALL, "allowOut": ["badexample.com"]}}, "does not allow"),
            ({"network": {"egressProxy": {"address": "proxy.example.com:1"}}}, "egressProxy"),
            ({"network": {"rules": {NAMES[0]: [{"transform": {"headers": {"A": "b"}}}]}}}, "domains[].credential"),
            ({"network": {"denyOut": ALL, "allowOut": [{"name": NAMES[0], "credential": {"secretName": "key"}}]}},
             "allowOut.0 is not valid"), ({"credentials": {NAMES[0]: "key"}}, "credentials is not supported"),
            ({"network": {"exposeLocalhostPorts": False}}, "allowPublicTraffic"),
            ({"network": {"maskRequestHost": "a\r\nb: c"}}, "maskRequestHost"), ({"memoryMB": 512}, "CocoonPool"),
            ({"autoPauseMemory": False}, "memory"), ({"pausedRetentionSeconds": 0}, "maxClaimDuration"),
            ({"timeout": -1}, "timeout"), ({"timeout": 0}, "at once"), ({"envVars": {"a b": ""}}, "envVars"),
            ({"metadata": {"a": "b" * 20000}}, "exceeds")):
        expect_response(tenant.rest("POST", "/sandboxes", {"templateID": "base", **body}), 400, words)
    expect_response(tenant.rest("POST", "/sandboxes", {"templateID": "../secrets"}), 404)
    expect_response(tenant.rest("POST", "/sandboxes", b" " * ((256 << 10) + 1)), 413)
    for method, path, words in (("GET", "/templates/base", "kubectl"), ("GET", "/sandboxes/metrics", "kubectl"),
                                ("GET", "/files?signature=x", "signed")):
        expect_response(tenant.rest(method, path), 501, words)
    expect("claims and sets", claims(case) + case.api.get(case.sets)["items"], [])


def options_and_tokens_are_fuzzed(_case):
    """A parser may only succeed or refuse, and no changed key or id is accepted."""
    chance, sealer = random.Random(1), tokens.Sealer(bytes(32))
    token = "e30.eyJzdWIiOiJzeXN0ZW06c2VydmljZWFjY291bnQ6YTpiIn0.e30"
    key, sandbox_id = sealer.seal(tokens.grant_of(token), tokens.Purpose.KEY), sealer.new_id("a")
    expect("unchanged", (sealer.open(key, tokens.Purpose.KEY).token, sealer.namespace_of(sandbox_id)), (token, "a"))
    body = json.dumps({"templateID": "a", "timeout": 1, "metadata": {"a": "b"}, "envVars": {"A": "b"}, "iam": {},
                       "network": {"denyOut": ALL, "allowOut": NAMES}})

    def changed(text):
        start = chance.randrange(len(text))
        part = chance.choice(["", "a", "0", "-", "é", "\n", "\\ud800", "null", "[]", "1e999", '"', "[" * 999])
        new = text[:start] + part + text[start + chance.randrange(4):]
        return changed(text) if new == text else new
    for _ in range(3000):
        with contextlib.suppress(Refusal):
            wanted = options.parse(options.Create, changed(body).encode())
            manifest = specs.set_from({"agent": {}}, specs.allowed_names(wanted), wanted.env_vars)
            expect("it is still restricted", "egress" in manifest.spec, True)
        with contextlib.suppress(Refusal):
            tokens.grant_of(changed(token))
        with contextlib.suppress(Refusal):
            expect("a changed key", sealer.open(changed(key), tokens.Purpose.KEY), None)
        expect("a changed id", sealer.namespace_of(changed(sandbox_id)), None)


def copies_keep_restrictions(case):
    """It runs last, because its node installs a firewall in the network namespace that all nodes share."""
    dns.DnsServer("127.0.0.1", {name: ["203.0.113.10"] for name in NAMES}, 5301)
    tenant = harness.start(case, node={"VK_GUEST_NETWORK": "Enforce", "VK_GUEST_DNS_UPSTREAMS": "127.0.0.1:5301"},
                           maxClaimDuration="1h")

    def resolved(sandbox):
        sandbox.files.write("/tmp/ask.py", f"""import socket
server = socket.socket(type=socket.SOCK_DGRAM)
for query in {[dns.query(name) for name in NAMES]}:
    server.sendto(query, ("{case.nodes[0].subnet}.1", 53))
    print(server.recv(512)[3] & 15)""")
        return [{dns.NOERROR: True, dns.NXDOMAIN: False}[int(code)]
                for code in sandbox.commands.run("python3 /tmp/ask.py").stdout.split()]
    with create(tenant, allow_internet_access=False, envs={"A": "a"}) as closed:
        expect("without the internet", (resolved(closed), closed.commands.run("echo $A").stdout), ([False] * 2, "a\n"))
        expect("it has claimed the warm guest", [claim["status"]["warm"] for claim in claims(case)], [True])
    source = create(tenant, network={"deny_out": ALL, "allow_out": NAMES[:1]}, timeout=9000)
    snapshot, info = source.create_snapshot().snapshot_id, source.get_info()
    expect("its end is its claim's", [f"{info.end_at:%FT%TZ}"], [claim["status"]["deadline"] for claim in claims(case)])
    with create(tenant, snapshot, allow_internet_access=True, timeout=9000) as copy:
        expect("the names of a copy", resolved(copy), [True, False])
    for copy in (*source.fork(timeout=9000), source):
        with copy:
            expect("names and end", (resolved(copy), copy.get_info().end_at), ([True, False], info.end_at))
    expect_response(tenant.rest("POST", "/sandboxes", {
        "templateID": snapshot, "network": {"denyOut": ALL, "allowOut": NAMES}}), 400, NAMES[1])

    selected = create(tenant)
    with create(tenant, selected.create_snapshot().snapshot_id, allow_internet_access=False) as narrowed:
        expect("a copy with a new restriction", resolved(narrowed), [False, False])


def a_copy_outside_a_policy_gets_no_pod(case):
    """The replica deletes nothing, as if it had died before that."""
    tenant = harness.start(case, replicas=0)
    selected = create(tenant, replica=own_replica(case, program=program_after(KEEPS_OBJECTS)))
    fork, = selected.fork(timeout=3600)
    expect("without a policy", fork.commands.run("echo runs").stdout, "runs\n")
    expect("its hibernatePolicy", *(tenant.set_of(each)["spec"].get("hibernatePolicy") for each in (fork, selected)))
    running = {tenant.set_of(each)["metadata"]["name"] for each in (selected, fork)}
    labels = {"cocoonset.cocoonstack.io/name": tenant.set_of(selected)["metadata"]["name"]}
    case.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "by-name"},
                "spec": {"podSelector": {"matchLabels": labels}, "policyTypes": ["Egress"]}})
    expect_in("a fork that a policy would miss", "by-name", str(selected.fork()[0]))
    kept, = {found["metadata"]["name"] for found in case.api.get(case.sets)["items"]} - running
    case.await_phase("Pending", kept)
    body = {"templateID": selected.create_snapshot().snapshot_id}
    expect_response(tenant.rest("POST", "/sandboxes", body), 409, "by-name")
    wait("the refused copy is deleted", PATIENCE, lambda: len(case.api.get(case.sets)["items"]) == 3)
    events = case.api.get(f"/api/v1/namespaces/{case.namespace}/events?fieldSelector=involvedObject.kind=Pod")["items"]
    expect("all pods that have existed", {event["involvedObject"]["name"] for event in events},
           {f"{name}-0" for name in running})


def credentials_stay_with_their_names(_case):
    keyed = {"name": NAMES[0], "ports": [443], "credential": {"secretName": "key"}}
    wildcard, below = {"name": "*.example.com", "ports": [443]}, [f"*.{NAMES[0]}", f"x.{NAMES[0]}", NAMES[1]]
    template = {"egress": {"domains": [wildcard, keyed]}}
    for names, domains in ((None, [wildcard, keyed]), ([], []), (NAMES[:1], [keyed]),
                           (["*.example.com"], [wildcard, keyed]), (["*.example.com", NAMES[0]], [wildcard, keyed]),
                           (below, [{"name": name, "ports": [443]} for name in below])):
        expect(f"the list for {names}", specs.set_from(template, names).spec["egress"].get("domains", []), domains)


def others_snapshots_bring_no_secret(_case):
    sources = [{"envFrom": [{"secretRef": {"name": "a"}}]},
               {"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "a", "key": "a"}}}]}]

    def snapshot_of(template, **labels):
        return {"metadata": {"name": "a", "labels": labels}, "status": {"phase": "Ready", "forkTemplate": template}}
    for template in ({"spec": {"egress": {"domains": [{"name": NAMES[0], "credential": {"secretName": "key"}}]}}},
                     *({"spec": {"agent": each}} for each in sources),
                     *({"spec": {}, "metadata": {"annotations": {"cocoonset.cocoonstack.io/claim-record": json.dumps(each)}}} for each in sources)):
        raised(Refusal, "no SDK has taken it", snapshots.template_of, snapshot_of(template))
        expect("an SDK's snapshot", snapshots.template_of(snapshot_of(template, **{records.ID_LABEL: "id"}))["copyOf"], {"snapshotName": "a"})
    harmless = {"spec": {"agent": {"env": [{"name": "secretRef", "value": '{"secretRef": 1}'}]}}}
    expect("a snapshot without a Secret", snapshots.template_of(snapshot_of(harmless)), {"copyOf": {"snapshotName": "a"}})


QUICK = [unsupported_is_refused, options_and_tokens_are_fuzzed, credentials_stay_with_their_names,
         others_snapshots_bring_no_secret]
CASES = [*QUICK, a_copy_outside_a_policy_gets_no_pod]
ALONE = [copies_keep_restrictions]
