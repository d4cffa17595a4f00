"""The baseline as a table of sources and destinations. The namespaces `default` and `other` have a guest and a pod on each
host, and the table is about the guest `app`. The rig itself has the private and the metadata addresses."""
import concurrent.futures
import contextlib
import socket

from cases import expect_in
from lab_machine import Listener
from rig.services import SITE_ADDRESS
from rig.shell import PATIENCE, apply, get, run, say, sh, until
from scenario import expect

from . import installation, upgrades
from .common import IMAGE, Guest, approve_request, await_condition, await_rollout, other_than, push_images, set_spec, vm_hosts
from .defaults import server_on

OWN, OTHER = "default", "other"
PORT, SERVED = 8000, 8080
COMPANY = "10.1.2.3"
LINK_LOCAL, AZURE, ALIBABA = "169.254.169.254", "168.63.129.16", "100.100.100.200"
SERVE = f"mkdir -p /www; httpd -p {PORT} -h /www; httpd -p {SERVED} -h /www"
INSTALL = 'cocoon charts/cocoon -n cocoon-system --wait -f build/images/values.yaml --set registry.url="$REGISTRY/snapshots"'


def install_release():
    """In the mode Audit, so that the test first sees every path open."""
    installation.publish_guest_images()
    upgrades.in_release(f"""make images host-image install-plugin
                            printf %s "$LOGIN" | hack/push-images --login-stdin "$REGISTRY"
                            helm install {INSTALL} --create-namespace --set node.guestNetwork.mode=Audit""")
    for host in vm_hosts():
        run("kubectl", "label", "node", host.name, installation.ALLOW_EMULATION, "cocoonstack.io/vm-host=true")
    for host in vm_hosts():
        approve_request(host)
        await_condition(f"node/{host.virtual_node}", "VMHostReady")


def add(kind, name, namespace, api="v1", labels=None, **fields):
    apply({"apiVersion": api, "kind": kind, "metadata": {"name": name, "namespace": namespace, "labels": labels or {}}, **fields})


def add_guest(name, namespace, host, **fields):
    add("CocoonSet", name, namespace, "cocoonset.cocoonstack.io/v1", spec=set_spec(nodeName=host.virtual_node, **fields))
    Guest(name, namespace).sh(SERVE)


def populate():
    run("kubectl", "create", "namespace", OTHER)
    for address in (COMPANY, LINK_LOCAL, AZURE, ALIBABA):
        run("ip", "address", "add", address, "dev", "lo")
    for namespace in (OWN, OTHER):
        for host in vm_hosts():
            until("the namespace takes pods", lambda namespace=namespace: get("serviceaccount", "default", "-n", namespace))
            add("Pod", f"pod-{host.number}", namespace, labels={"role": "server"}, spec={
                "nodeName": host.name, "terminationGracePeriodSeconds": 0,
                "containers": [{"name": "main", "image": IMAGE, "command": ["sh", "-c", f"{SERVE}; sleep 9000"]}]})
            add_guest(f"guest-{host.number}", namespace, host)
        add("Service", "pods", namespace, spec={"selector": {"role": "server"}, "ports": [{"port": PORT}]})
    add_guest("app", OWN, vm_hosts()[0], service={"ports": [{"port": SERVED}]})


def address_of(pod, namespace):
    return get("pod", pod, "-n", namespace)["status"]["podIP"]


def service_address(name, namespace):
    return get("service", name, "-n", namespace)["spec"]["clusterIP"]


def written_service(name, namespace, endpoint):
    """The address of a Service whose endpoint its tenant has written."""
    add("Service", name, namespace, spec={"ports": [{"port": PORT}]})
    add("EndpointSlice", name, namespace, "discovery.k8s.io/v1", {"kubernetes.io/service-name": name}, addressType="IPv4",
        endpoints=[{"addresses": [endpoint]}], ports=[{"name": "", "port": PORT}])
    return service_address(name, namespace)


def rows_of(subject):
    """{(source, destination): (namespace, pod, address, port, whether the baseline allows it)}"""
    rows, home, address = {}, subject.host(), subject.address()

    def outward(name, target, is_open, port=PORT):
        rows[subject.name, name] = (OWN, subject.pod, target, port, is_open)
    outward("the internet", SITE_ADDRESS, True)
    for name, target in {"a private address": COMPANY, "link-local metadata": LINK_LOCAL, "Azure's metadata": AZURE,
                         "Alibaba's metadata": ALIBABA, "its host": home.address, "the other host": other_than(home).address}.items():
        outward(name, target, False)
    outward("the API server's Service", service_address("kubernetes", OWN), False, 443)
    outward("a written Service to a private address", written_service("company", OWN, COMPANY), False)
    for namespace in (OWN, OTHER):
        outward(f"a Service of {namespace}", service_address("pods", namespace), namespace == OWN)
    inward = {"its port": (address, PORT), "its Service's port": (address, SERVED),
              "its Service": (service_address(subject.name, OWN), SERVED),
              "a written Service of other": (written_service("theirs", OTHER, address), PORT)}
    for namespace in (OWN, OTHER):
        for host in vm_hosts():
            for kind, pod in (("pod", f"pod-{host.number}"), ("guest", f"guest-{host.number}-0")):
                peer, target = f"a {kind} of {namespace}, {'same' if host == home else 'other'} host", address_of(pod, namespace)
                outward(peer, target, namespace == OWN)
                if namespace == OTHER:
                    outward(f"a written Service to {peer}", written_service(f"to-{pod}", OWN, target), False)
                for name, (to, port) in inward.items():
                    rows[peer, f"{subject.name}: {name}"] = (namespace, pod, to, port, namespace == OWN or (kind, port) == ("pod", SERVED))
    return rows


def connections(rows):
    """Each source tries all its destinations at once."""
    def of_source(source):
        targets = " ".join(f"{row[2]}/{row[3]}" for row in rows.values() if row[:2] == source)
        script = f'for to in {targets}; do timeout 15 bash -c ": < /dev/tcp/$to && echo $to" & done; wait'
        return source, run("kubectl", "exec", "-n", *source, "--", "sh", "-c", script).split()
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        reached = dict(pool.map(of_source, {row[:2] for row in rows.values()}))
    return {key: f"{row[2]}/{row[3]}" in reached[row[:2]] for key, row in rows.items()}


def expect_table(subject, is_enforced=True):
    """A path that the baseline denies must be closed in every attempt, while an open one may need another."""
    rows = rows_of(subject)
    wanted = {key: row[4] if is_enforced else row[2] != LINK_LOCAL for key, row in rows.items()}
    leaks = set()

    def agrees():
        found = connections(rows)
        leaks.update(key for key in rows if found[key] and not wanted[key])
        expect("paths that should be open", [key for key in rows if wanted[key] and not found[key]], [])
        return found
    with contextlib.ExitStack() as servers:
        for address in (SITE_ADDRESS, COMPANY, LINK_LOCAL, AZURE, ALIBABA):
            servers.enter_context(Listener(socket.create_server((address, PORT))))
            subject.host().in_network(f"curl -sSf http://{address}:{PORT}")
        for host in vm_hosts():
            servers.enter_context(server_on(host))
        found = until("the table", agrees)
    for (source, destination), is_open in found.items():
        say(f"  {'open  ' if is_open else 'closed'}  {source} -> {destination}")
    expect("paths that should be closed", sorted(leaks), [])


def open_before():
    """Audit closes only the link-local addresses."""
    expect_table(Guest("app"), is_enforced=False)


def upgrade_to_plain():
    """No value of the old release is kept, and no guest restarts."""
    before, guest = [host.vms() for host in vm_hosts()], Guest("app")
    sh("make images host-image install-plugin")
    push_images()
    sh(f"helm upgrade {INSTALL} --reset-values --timeout={4 * PATIENCE}s")
    await_rollout()
    for host in vm_hosts():
        until(f"{host.name} enforces", lambda host=host: any(
            (each["type"], each["status"], each["reason"]) == ("GuestFirewallReady", "True", "Enforce")
            for each in get("node", host.virtual_node)["status"]["conditions"]))
    guest.expect_kept()
    expect("the guests' processes", [host.vms() for host in vm_hosts()], before)


def closed():
    expect_table(Guest("app"))
    for reason, setting in (("OutboundDenied", "node.guestNetwork.allow"), ("InboundDenied", "spec.service")):
        messages = [each["message"] for each in get("events", f"--field-selector=involvedObject.name=app-0,reason={reason}")["items"]]
        expect_in(f"the events {reason}", setting, "\n".join(messages))
        say(f"  {reason}: {messages[0]}")


def closed_for_a_fork():
    run("kubectl", "cocoon", "fork", "app", "copy")
    expect_table(Guest("copy"))
    run("kubectl", "delete", "cocoonset", "copy")


def closed_after_a_move():
    guest = Guest("app")
    target = other_than(guest.host())
    guest.edit(nodeName=target.virtual_node)
    until("the guest has moved", lambda: guest.node() == target.virtual_node)
    await_condition("pod/app-0", "Ready")
    guest.expect_kept()
    expect_table(guest)
