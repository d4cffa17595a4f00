"""What an installation does when it is given only its registry and images."""
import contextlib
import socket
import sys
import tempfile

from lab_machine import Listener
from rig.services import SITE_ADDRESS
from rig.shell import FOLDER, Command, run, say, sh, until
from scenario import expect

from .common import Guest, approve_request, await_condition, create_set, created, push_images, set_spec, vm_hosts
from .installation import ALLOW_EMULATION, publish_guest_images

DATA_MIB = 64


def install():
    host, = vm_hosts()
    publish_guest_images()
    sh("make images host-image install-plugin")
    push_images()
    sh("""helm install cocoon charts/cocoon -n cocoon-system --create-namespace --wait -f build/images/values.yaml \\
            --set registry.url="$REGISTRY/snapshots" """)
    run("kubectl", "label", "node", host.name, ALLOW_EMULATION, "cocoonstack.io/vm-host=true")
    approve_request(host)
    await_condition(f"node/{host.virtual_node}", "VMHostReady")
    create_set("sandbox-plain")
    Guest.of_readme()


def reaches(guest, address):
    return guest.sh(f"timeout 10 wget -qO /dev/null http://{address} && echo yes || echo no") == "yes"


@contextlib.contextmanager
def neighbour():
    """Yields the address of a web server in a guest of another namespace."""
    run("kubectl", "create", "namespace", "other")
    with created("CocoonSet", "neighbour", set_spec(), namespace="other"):
        guest = Guest("neighbour", "other")
        guest.sh("mkdir /www; echo open > /www/index.html; httpd -p 8000 -h /www")
        address = f"{guest.address()}:8000"
        until("the neighbour serves", lambda: reaches(guest, address))
        yield address
    run("kubectl", "delete", "namespace", "other")


@contextlib.contextmanager
def server_on(host):
    """Yields the address of a web server in the host's network namespace."""
    with tempfile.TemporaryDirectory() as empty:
        server = Command("nsenter", f"--net=/run/netns/{host.name}", sys.executable, "-m", "http.server", f"--directory={empty}", "8000")
        try:
            until("the host serves", lambda: run("curl", "-sSf", f"http://{host.address}:8000"))
            yield f"{host.address}:8000"
        finally:
            server.process.terminate()


def passes_a_policy(guest, is_enforced):
    """Whether the guest reaches a server outside the cluster while a NetworkPolicy denies all its egress."""
    with Listener(socket.create_server((SITE_ADDRESS, 80))):
        until("the guest reaches the server without a policy", lambda: reaches(guest, SITE_ADDRESS))
        with created("NetworkPolicy", "closed", {"podSelector": {}, "policyTypes": ["Egress"]}, api="networking.k8s.io/v1"):
            await_condition(f"cocoonset/{guest.name}", f"NetworkPolicyEnforced={is_enforced}")
            return reaches(guest, SITE_ADDRESS)


def second_upload_mib(guest):
    """How much the registry, which never collects garbage here, grows by the second of two pauses."""
    def stored():
        return sum(blob.stat().st_size for blob in (FOLDER / "private-registry").rglob("data"))
    guest.sh(f"dd if=/dev/urandom of=/dev/shm/data bs=1M count={DATA_MIB}")
    for _ in range(2):
        before = stored()
        guest.suspend()
        grown = (stored() - before) >> 20
        say(f"  a pause uploaded {grown} MiB")
        guest.resume()
    guest.sh("rm /dev/shm/data")
    return grown


def expect_probes(are_safe):
    guest = Guest.of_readme()
    with server_on(guest.host()) as on_host, neighbour() as on_neighbour:
        found = {"its host": reaches(guest, on_host), "another namespace's guest": reaches(guest, on_neighbour)}
    found["a server that a policy denies"] = passes_a_policy(guest, are_safe)
    say(f"  what the guest reaches: {found}")
    expect("what the guest reaches", found, dict.fromkeys(found, not are_safe))
    expect("the second pause uploaded less than half of the unchanged data", second_upload_mib(guest) < DATA_MIB / 2, True)


def safe():
    """A guest reaches neither its host nor another namespace, a NetworkPolicy denies, and a second pause uploads only changes."""
    expect_probes(are_safe=True)


def unsafe():
    """The same probes succeed in the mode Audit."""
    expect_probes(are_safe=False)
