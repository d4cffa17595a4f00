"""set_domains() and E2B's update_network(), in the lab of sandbox_terms.py. The servers are the test's own."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import threading

import e2b
import harness
import kubernetes
from checks import create as create_with_sdk
from checks import expect_response
from cocoon_sandbox import ApiError, ConditionError, SandboxGone, Timeout, attach
from cocoon_sandbox.integrations.e2b import records
from sandbox_terms import BOTH, ONE, resolved, start

from cases import PATIENCE, VM, expect, expect_in
from claims import await_claim, cocoonpool, fill_pool
from client_cases import Tenant, raised
from cluster import wait
from credential_lab import egress, served
from https_probe import API, RELAYED, UNLISTED, exchange
from nft_faults import NftFaults
from tenants import account_with_rules, attempt, refusal
from test_claims import rule

ALL = ["0.0.0.0/0"]
PORT, DELAY_SECONDS = 8000, 2
LISTED = [f"{API}:{PORT}"]


class Stream:
    """A guest sends increasing numbers to API, on an open connection and as datagrams. `begun` is the latest number.
    The server sends datagrams too, so it begins a new flow whenever the host has no conntrack entry for them."""

    def __init__(self, lab, guest, stack):
        self.begun, self.is_over = 0, threading.Event()
        self.servers = [stack.enter_context(lab.cluster.servers.listen(PORT, kind, lab.address)) for kind in ("TCP", "UDP")]
        guest.resolve(API)  # under a list, this opens the address
        self.sockets = [stack.enter_context(guest.connect(lab.address, PORT, kind)) for kind in ("TCP", "UDP")]
        self.thread = threading.Thread(target=self.send)
        self.thread.start()
        stack.callback(self.stop)
        self.await_progress()

    def send(self):
        for each in self.sockets:
            each.setblocking(False)
        while not self.is_over.wait(0.001):
            self.begun += 1
            self.servers[1].socket.sendto(b"unasked", self.sockets[1].getsockname())
            for each in self.sockets:
                with contextlib.suppress(OSError):
                    each.send(b"%d " % self.begun)
                    each.recv(65536)

    def stop(self):
        self.is_over.set()
        self.thread.join()

    def last_received(self):
        return [max(map(int, b"".join(data for _, data in list(server.received)).split()), default=0)
                for server in self.servers]

    def await_progress(self):
        number = self.begun
        wait("the server receives both streams", PATIENCE, lambda: min(self.last_received()) > number)

    def expect_nothing_after(self, number):
        wait("the guest keeps sending", PATIENCE, lambda: self.begun > number + 500)
        expect(f"numbers after {number} at the server", [last for last in self.last_received() if last > number], [])


def in_background(case, call):
    return case.stack.enter_context(concurrent.futures.ThreadPoolExecutor(1)).submit(call)


def expect_waiting(call):
    expect("the call has ended", bool(concurrent.futures.wait([call], DELAY_SECONDS).done), False)


def await_pod_list(case, box, *names):
    def has_list():
        text = case.pods()[box.pod_name]["metadata"]["annotations"].get(VM + "egress", "{}")
        return tuple(entry["name"] for entry in json.loads(text).get("domains", [])) == names
    wait(f"the pod has the list {names}", PATIENCE, has_list)


def claimed(case, template=None, **host):
    lab, user = start(case, **host)
    fill_pool(case, cocoonpool(case, template=template, replicas=0))
    box = user.claim()
    return lab, user, box, case.cluster.guest(case.namespace, box.pod_name)


def nothing_passes_after_the_call(case):
    """In the default mode, with the node agent delayed. The guest first has no list, and then a wildcard."""
    lab, _, box, guest = claimed(case, VK_GUEST_NETWORK="Audit")
    guests = case.boot_ids()
    for names in ([], [RELAYED]):
        with contextlib.ExitStack() as stack:
            stream = Stream(lab, guest, stack)
            with guest.host.vk.held():
                call = in_background(case, lambda names=names, stream=stream: box.set_domains(names) or stream.begun)
                await_pod_list(case, box, *names)
                expect_waiting(call)
                stream.await_progress()
            stream.expect_nothing_after(call.result(PATIENCE))
            expect("the resolved address, and the names", (guest.reaches(lab.address, PORT), resolved(guest)),
                   (False, tuple(names)))
        box.set_domains([f"*.{API.partition('.')[2]}:{PORT}"])
    box.set_domains([*LISTED, RELAYED])
    stream = Stream(lab, guest, case.stack)
    box.set_domains(LISTED)
    stream.await_progress()  # the name is still on the list, so the stream continues
    box.set_domains(None)
    expect("without a list", guest.reaches(lab.relayed_address, 443, timeout=0.9), True)
    case.expect_kept(guests)


def an_earlier_confirmation_does_not_count(case):
    _, user, box, guest = claimed(case)
    box.set_domains(ONE)
    with guest.host.vk.held():
        box.set_domains(ONE)  # it is in force already
        first = in_background(case, lambda: box.set_domains(BOTH))
        await_pod_list(case, box, *BOTH)
        second = in_background(case, lambda: box.set_domains(ONE))
        expect("the first call", raised(ConditionError, "another client", first.result, PATIENCE).reason, "Superseded")
        await_pod_list(case, box, *ONE)
        raised(Timeout, "its node has not confirmed", box.set_domains, ONE, timeout=2 * DELAY_SECONDS)

        pod, whole = f"{case.core}/pods/{box.pod_name}", f"{case.sets}/{box.set_name}"
        asked = case.api.get(pod)["metadata"]["annotations"][VM + "egress-generation"]
        forged = {"status": "True", "reason": "Confirmed", "message": asked, "lastTransitionTime": "2030-01-01T00:00:00Z"}
        for value in ("1", None):
            patch = {"metadata": {"annotations": {VM + "egress-generation": value}}}
            expect_in("the refusal", "egress-generation", refusal(attempt(user, "PATCH", pod, patch)))
        # A namespace's administrator can grant any right within it.
        case.kubectl("create", "role", "status", "--verb=patch", "--resource=pods/status,cocoonsets/status")
        case.kubectl("create", "rolebinding", "status", "--role=status", f"--serviceaccount={case.namespace}:edit")
        for path, kind in ((pod, VM + "EgressConfirmed"), (whole, "EgressConfirmed")):
            patch = {"status": {"conditions": [{**forged, "type": kind}]}}
            expect_in("the refusal", "status: reserved", wait("the role", PATIENCE, lambda path=path, patch=patch: refusal(
                attempt(user, "PATCH", f"{path}/status", patch))))
        user.api.call("PATCH", whole, {"spec": {"podMetadata": {"annotations": {VM + "egress-generation": "1"}}}},
                      "application/merge-patch+json")
        expect_waiting(second)
        expect("the pod's number", case.api.get(pod)["metadata"]["annotations"][VM + "egress-generation"], asked)
    second.result(PATIENCE)
    expect("the names", resolved(guest), ONE)

    viewer = attach(box.name, sessions=False, **Tenant(case, "view").access)
    expect("a viewer's call", raised(ApiError, "cannot patch", viewer.set_domains, None).status, 403)
    author = account_with_rules(case, "author", rule("cocoonclaims", "*"), rule("cocoonsets", "get", "list", "watch"))
    claimant = attach(box.name, sessions=False, namespace=case.namespace,
                      api_client=kubernetes.config.new_client_from_config(str(author.kubeconfig)))
    expect("the call of a claim's author", raised(ApiError, "cannot patch", claimant.set_domains, None).status, 403)
    raised(ValueError, "without a scheme", box.set_domains, ["https://example.com"])
    raised(ApiError, "128", box.set_domains, [f"n{number}.example.com" for number in range(129)])
    expect("the names after the refusals", resolved(guest), ONE)
    box.set_domains([f"n{number}.example.com" for number in range(128)])
    box.delete()
    raised(SandboxGone, "deleted", box.set_domains, ONE)


def pauses_and_drains_keep_the_promise(case):
    lab, _, box, guest = claimed(case, {"hibernatePolicy": "retain"})
    guests = case.boot_ids()

    def names():
        return resolved(case.cluster.guest(case.namespace, box.pod_name))
    for policy, wanted in (("retain", ONE), ("release", (RELAYED,))):
        case.edit(box.set_name, hibernatePolicy=policy)
        box.pause()
        box.set_domains(wanted)
        # Any edit of a suspended set with pods shows as Suspending until their node has seen it.
        wait("it is still paused", PATIENCE, lambda: case.cocoonset(box.set_name)["status"]["phase"] == "Suspended")
        box.resume()
        expect(f"after a pause with {policy}", names(), wanted)

    with guest.host.vk.held():
        case.edit(box.set_name, suspend=True)
        call = in_background(case, lambda: box.set_domains(BOTH))
        expect_waiting(call)
    call.result(PATIENCE)
    box.resume()
    expect("after a pause that was under way", names(), BOTH)

    other = lab.add_host()
    with guest.host.vk.held():
        drain = in_background(case, lambda: case.drain(guest.host))
        wait("the pod is terminating", PATIENCE, lambda: "deletionTimestamp" in case.pods()[box.pod_name]["metadata"])
        call = in_background(case, lambda: box.set_domains(ONE) or guest.host.vms())
        expect_waiting(call)
    expect("VMs on the old host when the call has returned", list(call.result(PATIENCE)), [])
    drain.result(PATIENCE)
    case.await_running_on(other, box.set_name)
    expect("after the drain", names(), ONE)
    case.expect_kept(guests)
    expect("a fork", resolved(case.cluster.guest(case.namespace, box.fork().pod_name)), ONE)


def every_guest_of_the_set_is_confirmed(case):
    _, _, box, _ = claimed(case, {"agent": {"replicas": 1}})
    box.set_domains(ONE)
    expect("the names", [resolved(case.cluster.guest(case.namespace, pod)) for pod in case.pods()], [ONE] * 2)


def a_crash_before_the_connections_end(case):
    """The agent is killed after it has installed the list, and before it has deleted the tracked connections. Another
    transaction may come first, so the kill waits for the one that removes the allowed address."""
    faults = NftFaults(case)
    lab, _, box, guest = claimed(case, **faults.variables)
    box.set_domains(LISTED)
    stream, agent, allowed = Stream(lab, guest, case.stack), guest.host.vk, f"{lab.address} . {PORT}"
    expect("the rules have the allowed address", allowed in guest.host.machine.run("nft", "list", "ruleset"), True)
    with agent.held():
        call = in_background(case, lambda: box.set_domains([]) or stream.begun)
        await_pod_list(case, box)
        faults.stop.touch()

    def has_stopped_without_the_address():
        if "T (stopped)" not in pathlib.Path(f"/proc/{agent.pid}/status").read_text():
            return False
        if allowed not in guest.host.machine.run("nft", "list", "ruleset"):
            return True
        os.kill(agent.pid, signal.SIGCONT)
        return False

    wait("the agent has installed the list", PATIENCE, has_stopped_without_the_address)
    os.kill(agent.pid, signal.SIGKILL)
    wait("the agent is killed", PATIENCE, lambda: not agent.alive())
    faults.stop.unlink()
    expect("a new connection", guest.reaches(lab.address, PORT), False)
    stream.await_progress()
    agent.start()
    stream.expect_nothing_after(call.result(PATIENCE))


def the_proxy_follows_the_list(case):
    lab, user = start(case)
    key = served(lab.add_secret())
    fill_pool(case, cocoonpool(case, template={"egress": egress({API: "key"})}, replicas=0))
    box = user.claim()
    client = lab.guest(box.set_name)
    box.set_domains(BOTH)
    expect("the first requests", (client.ask(timeout=5), client.ask(RELAYED, timeout=5)), (key, served()))
    for name, site, kept in ((RELAYED, lab.relayed, ONE), (API, lab.site, ())):
        with client.open(name) as connection:
            box.set_domains(kept)
            connection.settimeout(DELAY_SECONDS)
            with contextlib.suppress(OSError):
                exchange(connection, "GET /late", name)
        expect("requests on the open connection", [request for request in site.requests if request.path == "/late"], [])
        if kept:
            expect("the name that stays", client.ask(timeout=5), key)
    box.set_domains(ONE)
    expect("a name that is listed again", client.ask(), served())


def a_claim_stays_ready_without_its_key(case):
    lab, user = start(case)
    lab.add_secret("own-key")
    fill_pool(case, cocoonpool(case, template={"egress": egress({API: "absent"})}, replicas=0))
    box = user.claim(credentials={API: "own-key"})
    box.set_domains([])
    wait("the claim shows that the key is gone", PATIENCE, lambda: "credentialsReplaced" not in user.claims()[0]["status"])
    await_claim(case, box.name)


def a_node_without_rules_confirms_no_list(case):
    _, _, box, _ = claimed(case, VK_GUEST_NETWORK="Off")
    expect("the reason", raised(ConditionError, "node.guestNetwork.mode", box.set_domains, []).reason, "NotEnforced")
    box.set_domains(None)
    tenant = harness.Tenant(case)
    path = f"/sandboxes/{create_with_sdk(tenant, 'pool').sandbox_id}/network"
    expect_response(tenant.rest("PUT", path, {"allow_internet_access": False}), 409, "node.guestNetwork.mode")


def updates_stay_within_the_template(case):
    lab, _ = start(case)
    key, tenant = served(lab.add_secret()), harness.Tenant(case)
    fill_pool(case, cocoonpool(case, "base", {"egress": egress({API: "key"}, RELAYED)}, replicas=0))

    def client_of(sandbox):
        return lab.guest(tenant.set_of(sandbox)["metadata"]["name"])

    def update(sandbox, network):
        sandbox.update_network(network)
        return resolved(client_of(sandbox).machine)

    def only(*names):
        return {"deny_out": ALL, "allow_out": list(names)}
    source = create_with_sdk(tenant, network=only(RELAYED))
    expect("closed", update(source, {"allow_internet_access": False}), ())
    fork, = source.fork(timeout=3600)
    expect("a fork has the present list", resolved(client_of(fork).machine), ())
    for sandbox in (source, fork):
        expect("one name, with its key", (update(sandbox, only(API)), client_of(sandbox).ask()), (ONE, key))
        raised(e2b.SandboxException, "does not allow", sandbox.update_network, only(API, UNLISTED))
        expect("without a restriction", update(sandbox, {}), BOTH)
    fork.kill()
    path = f"/sandboxes/{source.sandbox_id}/network"
    for body, words in (({"denyOut": ALL, "allowOut": ["*.com"]}, "does not allow"), (None, "no body"),
                        ({"denyOut": ALL, "allowOut": [lab.address]}, "domain names"), ({"allowOut": [API]}, "deny all"),
                        ({"rules": {API: []}}, "credential"), ({"allowPublicTraffic": False}, "not supported")):
        expect_response(tenant.rest("PUT", path, body), 400, words)
    expect("what the SDK reads", source.get_info().network["allow_out"], list(BOTH))

    with concurrent.futures.ThreadPoolExecutor(4) as threads:
        statuses = set(threads.map(lambda names: tenant.rest("PUT", path, {"denyOut": ALL, "allowOut": names}).status,
                                   [[API], [], [RELAYED], [UNLISTED]] * 3))
    expect("responses to concurrent updates", statuses - {409}, {204, 400})
    expect("the widest list after them", update(source, {}), BOTH)
    source.pause()
    source.update_network(only(RELAYED))
    raised(e2b.SandboxException, "does not allow", source.update_network, only(UNLISTED))
    source.connect(timeout=3600)
    expect("after an update during a pause", (resolved(client_of(source).machine), update(source, {})), ((RELAYED,), BOTH))

    update(source, only(API))
    with create_with_sdk(tenant, source.create_snapshot().snapshot_id) as second:
        expect("the template of a copy is its snapshot", update(second, {}), ONE)
    # 0.6.0 wrote no such annotation.
    case.api.merge(f"{case.sets}/{tenant.set_of(source)['metadata']['name']}",
                   {"metadata": {"annotations": {records.TEMPLATE_EGRESS: None}}})
    for sandbox in (*source.fork(timeout=3600), source):
        expect("a sandbox of 0.6.0", [update(sandbox, network) for network in ({}, only(), {})], [ONE, (), ONE])
        raised(e2b.SandboxException, "does not allow", sandbox.update_network, only(RELAYED))
        sandbox.kill()

    fill_pool(case, cocoonpool(case, "open", replicas=0))
    closed = create_with_sdk(tenant, "open", allow_internet_access=False)
    guest = client_of(closed).machine
    expect("an address before the update", guest.reaches(lab.address, 443), False)
    closed.update_network({})
    expect("an address with an open template", guest.reaches(lab.address, 443, timeout=0.9), True)
