#!/usr/bin/env python3
"""spec.service and the activator on real servers, with the rights of the chart. The test reads the EndpointSlices in
place of kube-proxy; `test/run e2e` has the real one. Words on the command line choose cases. Prints `N passed, M failed`."""
import contextlib
import datetime
import functools
import json
import pathlib
import signal
import socket
import subprocess
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from activators import SYSTEM, ActivatorCluster, endpoints_of, read_boot_id, send_request, slices_path  # noqa: E402
from api import Api  # noqa: E402
from cases import PATIENCE, SET, History, cocoonset, expect_in, run_suite  # noqa: E402
from cluster import Mismatch, enter_namespace, families, log_observed, wait  # noqa: E402
from scenario import expect  # noqa: E402
from test_chart import OPERATOR, USED_FOR_SERVICES, audit_flags  # noqa: E402

ACTIVATOR = f"system:serviceaccount:{SYSTEM}:cocoon-activator"
LEDGER = f"/api/v1/namespaces/{SYSTEM}/configmaps/cocoon-activator-ports"
WEB = {"port": 80, "targetPort": 8080}
# The test reads each guest several times a second, which is not to count as use.
IDLE = {"suspendAfter": "10s", "cpuThreshold": "100", "networkThreshold": "1G"}
running_cases = []


def undisturbed(function):
    """For a case that must end before a process is killed."""
    @functools.wraps(function)
    def run(case):
        has_ended = threading.Event()
        running_cases.append(has_ended)
        try:
            function(case)
        finally:
            has_ended.set()
    return run


def served(name="demo", ports=(WEB,), **spec):
    return cocoonset(name, service={"ports": list(ports)}, **spec)


def service_status(case, name="demo"):
    return case.set_history.latest.get(name, {}).get("status", {}).get("service", {})


def await_message(case, part):
    wait("status.service.message", PATIENCE, lambda: expect_in("message", part, service_status(case).get("message", "")) or True)


def holding_port(case, name="demo"):
    return wait(f"a holding port of {name}", PATIENCE, lambda: service_status(case, name).get("ports"))[0]["holdingPort"]


def slice_of(case):
    return case.api.get(f"{slices_path(case.namespace)}/demo-cocoon")


def await_endpoints(case, addresses, port_name="tcp-80"):
    def have_them():
        found = endpoints_of(slice_of(case), port_name)
        expect("endpoints", [address for address, _ in found], addresses)
        return [found]
    return wait("the EndpointSlice", PATIENCE, have_them, 0.2)[0]


def await_activators(case, port_name="tcp-80"):
    return await_endpoints(case, [activator.address for activator in case.cluster.activators], port_name)


def await_guest(case):
    case.await_running()
    return await_endpoints(case, [case.pods()["demo-0"]["status"]["podIP"]])[0]


def stay_awake(case):
    """On a busy machine the remaining checks may take longer than the set takes to be idle again."""
    case.edit(idle=None)


def wake_requests(case):
    return {found["metadata"].get("annotations", {}).get(SET + "wake-request")
            for found in case.set_history.versions("demo")} - {None}


def expect_reset(what, endpoint_or_connection):
    try:
        with (socket.create_connection(endpoint_or_connection, timeout=PATIENCE)
              if isinstance(endpoint_or_connection, tuple) else endpoint_or_connection) as connection:
            received = connection.recv(1)
    except ConnectionResetError:
        return
    raise Mismatch(f"{what}: not reset, received {received!r}")


def expect_never_both(case, slices):
    """holdingSince is never set while the slice has the guest. One etcd numbers the versions of both objects."""
    changes = [(found, "holding", "holdingSince" in found.get("status", {}).get("service", {}))
               for found in case.set_history.versions("demo")]
    changes += [(found, "guest", any(port == 8080 for _, port in endpoints_of(found))) for found in slices.versions("demo-cocoon")]
    state, seen = {"holding": False, "guest": False}, set()
    for _, key, value in sorted(changes, key=lambda change: int(change[0]["metadata"]["resourceVersion"])):
        state[key] = value
        seen.add((state["holding"], state["guest"]))
    expect("(holdingSince is set, the slice has the guest)", seen, {(False, False), (True, False), (False, True)})


# --- waking -----------------------------------------------------------------------------------------------------------------
@undisturbed
def many_connections_cause_one_wake(case):
    node = case.add_node()
    slices = case.stack.enter_context(contextlib.closing(History(case.api, slices_path(case.namespace))))
    guests = case.start(served(ports=[WEB, {"name": "ssh", "port": 22}], idle=IDLE))
    case.await_phase("Suspended")
    web, ssh = await_activators(case), await_activators(case, "ssh")
    with node.vk.held():
        connections = [send_request(web[0]) for _ in range(200)]
        wait("the set is asked to wake", PATIENCE, lambda: wake_requests(case))
        silent = socket.create_connection(ssh[1], timeout=PATIENCE)
    expect("responses", [read_boot_id(connection) for connection in connections], [guests["demo-0"]] * 200)
    with silent, silent.makefile("rb") as banner:
        expect("a server that speaks first", banner.read(), b"SSH-2.0-cocoon-sim\r\n")
    expect("wake requests and clones", (len(wake_requests(case)), node.calls("vm.clone")), (1, 1))
    stay_awake(case)
    expect("straight from the guest", read_boot_id(send_request(await_guest(case))), guests["demo-0"])
    expect("the pods that the endpoints name", {
        (endpoint["targetRef"]["namespace"], endpoint["targetRef"]["name"])
        for found in slices.versions("demo-cocoon") for endpoint in found["endpoints"] or []},
        {(case.namespace, "demo-0")} | {(SYSTEM, activator.pod) for activator in case.cluster.activators})
    expect_never_both(case, slices)
    case.expect_kept(guests)
    activator = case.cluster.activators[0]
    expect("first bytes are measured", activator.metric("first_byte_seconds_count") >= 200, True)
    log_observed(f"metric operator {family}" for family in families(activator.metrics()))


@undisturbed
def connection_during_suspend(case):
    node = case.add_node()
    node.faults("vm.hibernate 1 stall 1000\n")
    guests = case.start(served(idle=IDLE))
    wait("the node begins to stop the guest", PATIENCE, lambda: node.calls("vm.hibernate"), 0.02)
    endpoints = endpoints_of(slice_of(case))
    expect("endpoints by then", [address for address, _ in endpoints], [a.address for a in case.cluster.activators])
    expect("response", read_boot_id(send_request(endpoints[1])), guests["demo-0"])
    stay_awake(case)
    await_guest(case)
    case.expect_kept(guests)


def killed_processes_lose_no_guest(case):
    """With `release`, so that the wake needs a new pod."""
    cluster, (victim, survivor) = case.cluster, case.cluster.activators
    case.add_node()
    guests = case.start(served(idle=IDLE, hibernatePolicy="release"))
    case.await_phase("Suspended")
    for has_ended in running_cases:
        has_ended.wait()
    endpoints = await_activators(case)
    cluster.operator.kill()
    try:
        lost = send_request(endpoints[0])
        wait("the set is asked to wake", PATIENCE, lambda: wake_requests(case))
        victim.kill()
        expect_reset("the connection of the killed activator", lost)
        victim.report(cluster.api, is_ready=False)
        held = send_request(endpoints[1])
        survivor.await_held(1)
    finally:
        cluster.start_operator()
    expect("the connection that was held meanwhile", read_boot_id(held), guests["demo-0"])
    stay_awake(case)
    expect("a new connection", read_boot_id(send_request(await_guest(case))), guests["demo-0"])
    expect("wake requests", len(wake_requests(case)), 1)
    case.expect_kept(guests)
    case.apply(served("waiting", nodePool="none"))
    for addresses in ([survivor.address], [victim.address, survivor.address]):
        wait(f"endpoints {addresses}", PATIENCE, lambda addresses=addresses: addresses == [
            address for address, _ in endpoints_of(case.api.get(f"{slices_path(case.namespace)}/waiting-cocoon"))])
        if not victim.alive():
            victim.start().report(cluster.api, is_ready=True)


@undisturbed
def user_suspend_and_late_port(case):
    node = case.add_node()
    guests = case.start(served(ports=[WEB, {"port": 9000}]))
    await_guest(case)
    activator, late_port = case.cluster.add_activator(), service_status(case)["ports"][1]["holdingPort"]
    with socket.create_connection((activator.address, late_port), timeout=PATIENCE) as early:
        activator.await_held(1)
        subprocess.run(["nsenter", "-n", "-t", str(node.guest_pids()[0]), sys.executable, "-c",
                        "import socket; socket.create_server(('', 9000)).accept()[0].sendall(b'open')"], check=True, timeout=PATIENCE)
        expect("from a port that opened later", early.recv(4), b"open")
    case.suspend()
    await_endpoints(case, [])
    wait("a connection through stale rules is refused", PATIENCE, lambda: expect_reset(
        "connection", (activator.address, holding_port(case))) or activator.count("refused"))
    expect("wake requests and clones", (wake_requests(case), node.calls("vm.clone")), (set(), 0))
    case.edit(suspend=False)
    expect("after the resume", read_boot_id(send_request(await_guest(case))), guests["demo-0"])


# --- relayed connections whose guest goes away without a FIN -------------------------------------------------------------------
def relay_silently(case, *flags):
    """Returns a connection that an activator relays. The guest then sends no packet on it, like a VM that is stopped."""
    activator = case.cluster.add_activator(*flags)
    await_guest(case)
    in_guest = ["nsenter", "-n", "-t", str(case.nodes[0].guest_pids()[0])]
    server = case.stack.enter_context(subprocess.Popen([
        *in_guest, sys.executable, "-c",
        "import socket, sys; server = socket.create_server(('', 9000)); print(flush=True);"
        "peer = server.accept()[0]; peer.sendall(b'open'); sys.stdin.read()"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    case.stack.callback(server.kill)
    server.stdout.readline()
    port = service_status(case)["ports"][1]["holdingPort"]
    activator.await_port(port)
    # Shorter than keepalive takes to notice.
    connection = socket.create_connection((activator.address, port), timeout=50)
    expect("from the guest", connection.recv(4), b"open")
    subprocess.run([*in_guest, "ip", "route", "add", "blackhole", "default", "table", "9"], check=True)
    subprocess.run([*in_guest, "ip", "rule", "add", "sport", "9000", "table", "9"], check=True)
    return connection


@undisturbed
def reset_on_hibernate(case):
    case.add_node()
    guests = case.start(served(ports=[WEB, {"port": 9000}], idle=IDLE), stay_awake=True)
    connection = relay_silently(case)
    case.keep_awake(None)
    expect_reset("the silent connection", connection)
    expect("the next connection", read_boot_id(send_request(await_activators(case)[0])), guests["demo-0"])


@undisturbed
def reset_on_pod_deletion(case):
    case.add_node()
    case.apply(served(ports=[WEB, {"port": 9000}]))
    connection = relay_silently(case)
    case.kubectl("cordon", case.nodes[0].name)
    case.kubectl("delete", "pod", "demo-0", "--force")
    expect_reset("the silent connection", connection)


@undisturbed
def reset_on_silence(case):
    case.add_node()
    case.start(served(ports=[WEB, {"port": 9000}]))
    connection = relay_silently(case, "--hold-timeout=6s")
    connection.sendall(b"anybody there?")
    expect_reset("the unanswered connection", connection)


# --- sets without a node, whose connections stay held ---------------------------------------------------------------------------
def send_until_blocked(connection):
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    connection.settimeout(0.3)
    sent = 0
    with contextlib.suppress(TimeoutError):
        while sent < 2**20:
            sent += connection.send(bytes(1024))
    connection.settimeout(PATIENCE)
    return sent


@undisturbed
def bounds(case):
    case.apply(served("one"), served("two"))
    ports = [holding_port(case, name) for name in ("one", "two")]
    activator = case.cluster.add_activator("--max-connections=3", "--max-connections-per-set=2", "--buffer-bytes=8192",
                                           "--hold-timeout=1h", "--drain-timeout=1h")
    one, two = ((activator.address, port) for port in ports)
    held = [socket.create_connection(one, timeout=PATIENCE) for _ in range(2)]
    expect_reset("beyond the limit of the set", one)
    held.append(socket.create_connection(two, timeout=PATIENCE))
    expect_reset("beyond the total limit", two)
    expect("over the limit", activator.count("over_limit"), 2)
    expect("the client has to wait before 32 KiB", send_until_blocked(held[0]) < 32768, True)

    hasty = case.cluster.add_activator("--hold-timeout=1s")
    expect_reset("after the hold time", (hasty.address, ports[0]))
    expect("timeouts", hasty.count("timeout"), 1)

    activator.process.send_signal(signal.SIGTERM)
    activator.await_port(ports[0], is_open=False)
    expect("held while it drains", activator.metric("held_connections"), 3)
    case.api.must("DELETE", case.sets)
    for connection in held:
        expect_reset("when its set is deleted", connection)
    expect("exit status after the last connection", activator.process.wait(PATIENCE), 0)


@undisturbed
def service_follows_the_spec(case):
    path = f"{case.core}/services/demo"

    def await_ports(numbers):
        wait(f"ports {numbers}", PATIENCE, lambda: numbers == [
            port["port"] for port in (case.api.get(path) or {"spec": {"ports": []}})["spec"]["ports"]])
    foreign = case.api.must("POST", f"{case.core}/services", {"metadata": {"name": "demo"}, "spec": {"ports": [{"port": 1}]}})
    case.apply(served())
    expect_in("Warning", "does not belong to this CocoonSet", case.await_warning("ServiceFailed"))
    await_message(case, "does not belong to this CocoonSet")
    expect("holdingSince", "holdingSince" in service_status(case), True)
    expect("the other Service, and our slice", (case.api.get(path), slice_of(case)), (foreign, None))

    case.api.must("DELETE", path)
    case.edit(service={"ports": [WEB, {"port": 22}]})
    await_ports([80, 22])
    await_activators(case, "tcp-22")
    expect("owners", {found["metadata"]["ownerReferences"][0]["uid"] for found in (case.api.get(path), slice_of(case))},
           {case.cocoonset()["metadata"]["uid"]})
    case.edit(service={"ports": [WEB]})
    await_ports([80])
    await_endpoints(case, [], "tcp-22")
    case.api.must("DELETE", f"{slices_path(case.namespace)}/demo-cocoon")
    await_activators(case)
    case.edit(service=None)
    wait("status.service is gone", PATIENCE, lambda: "service" not in case.cocoonset()["status"])
    expect("objects left", (case.api.get(path), slice_of(case)), (None, None))


@undisturbed
def denials_are_reported(case):
    """Twelve connections give ten events, which are counted in one object."""
    activator = case.cluster.activators[0]
    case.apply(served(denyIngress=True))
    port = holding_port(case)
    activator.await_port(port)
    for _ in range(12):
        expect_reset("a denied connection", (activator.address, port))
    wait("the Warning is counted", PATIENCE, lambda: [
        event["count"] for event in case.api.must("GET", f"{case.core}/events")["items"]
        if event["reason"] == "InboundDenied" and "spec.denyIngress" in event["message"]] == [10], 0.2)
    log_observed(["event operator Warning InboundDenied"])


@undisturbed
def activator_may_only_ask_for_a_wake(case):
    as_activator = Api(case.cluster.dir / "kube")
    as_activator.token = case.cluster.token_of("cocoon-activator")

    def patch(body):
        return as_activator.call("PATCH", f"{case.sets}/demo?dryRun=All", body, "application/merge-patch+json")

    def wake_with(**metadata):
        annotations = {SET + "wake-request": "connection-0123456789abcdef", **metadata.pop("annotations", {})}
        return {"metadata": {"annotations": annotations, **metadata}}

    def is_refused(body):
        return "the activator may only" in patch(body)[1].get("message", "")
    case.apply(served())
    wait("the finalizer", PATIENCE, lambda: case.cocoonset()["metadata"].get("finalizers"))
    wait("the policy is in force", PATIENCE, lambda: is_refused({**wake_with(), "spec": {"suspend": True}}))
    for metadata in ({"labels": {"a": "b"}}, {"finalizers": None}, {"annotations": {SET + "share-snapshots": "*"}},
                     {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": None}}):
        expect(f"{metadata} is refused", is_refused(wake_with(**metadata)), True)
    expect("status of a wake request", patch(wake_with())[0], 200)


# --- alone ----------------------------------------------------------------------------------------------------------------------
def ledger(case):
    """{holding port: uid, or "freed"}"""
    return {int(line.split()[0]): line.split()[1] for line in case.api.must("GET", LEDGER)["data"]["ports"].splitlines()}


def ports_are_quarantined(case):
    activator = case.cluster.activators[0]
    case.apply(served())
    port = holding_port(case)
    expect("its owner in the ledger", ledger(case)[port], case.cocoonset()["metadata"]["uid"])
    activator.await_port(port)
    case.delete()
    activator.await_port(port, is_open=False)
    wait("every port is freed", PATIENCE, lambda: set(ledger(case).values()) == {"freed"}, 0.2)

    def ago(minutes):
        return (datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(minutes=minutes)).strftime("%FT%TZ")
    rested, recently = 20000 + (port + 1) % 10000, ago(30)
    with case.cluster.operator_stopped():
        case.api.merge(LEDGER, {"data": {"ports": "".join(
            f"{number} freed {ago(61) if number == rested else recently}\n" for number in range(20000, 30000))}})
    case.apply(served(ports=[WEB, {"port": 22}]))
    await_message(case, "were freed within the last hour")
    expect("ports of the next set", service_status(case)["ports"], [{"port": 80, "holdingPort": rested}])
    case.delete()


def audit_records(cluster):
    return [json.loads(line) for line in (cluster.dir / "audit.log").read_text().split("\n")[:-1]]


def denied(records):
    return [(r["user"]["username"], r["verb"], r["requestURI"]) for r in records
            if r.get("annotations", {}).get("authorization.k8s.io/decision") == "forbid"]


def every_right_is_used(case):
    records = audit_records(case.cluster)
    expect("denied requests", denied(records), [])
    used = {(r["user"]["username"], r.get("objectRef", {}).get("resource"), r["verb"]) for r in records}
    granted = {(OPERATOR, *permission) for permission in USED_FOR_SERVICES}
    for user, path in ((ACTIVATOR, "clusterroles/cocoon-activator"), (OPERATOR, f"namespaces/{SYSTEM}/roles/cocoon-activator-ports")):
        granted |= {(user, resource, verb) for rule in case.api.must("GET", f"/apis/rbac.authorization.k8s.io/v1/{path}")["rules"]
                    for resource in rule["resources"] for verb in rule["verbs"]}
    expect("rights that nothing needs", sorted(granted - used), [])


def prepare(cluster):
    cluster.env["KUBE_APISERVER_FLAGS"] = audit_flags(cluster.dir, [OPERATOR, ACTIVATOR])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([many_connections_cause_one_wake, connection_during_suspend, killed_processes_lose_no_guest,
                        user_suspend_and_late_port, bounds, service_follows_the_spec, activator_may_only_ask_for_a_wake,
                        reset_on_hibernate, reset_on_pod_deletion, reset_on_silence, denials_are_reported],
                       [ports_are_quarantined, every_right_is_used], prepare, ActivatorCluster))
