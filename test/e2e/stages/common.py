"""The installed chart and its guests, as the stages use them."""
import base64
import contextlib
import json

import documented
from cases import expect_in
from cluster import wait
from rig.host import Host, hosts
from rig.services import LOGIN, REGISTRY
from rig.shell import PATIENCE, apply, get, run, sh, until
from scenario import expect

IMAGE = "python:3.12"  # on the rig's Docker Hub, this is busybox with curl and bash
PROGRAMS, DATA = "/var/lib/cocoon-host", "/var/lib/cocoon"
QEMU = "qemu-system-x86_64"


def vm_hosts():
    """The last two, so that a rig of three also has a node without guests."""
    return hosts()[-2:]


def other_than(host):
    other, = (each for each in vm_hosts() if each != host)
    return other


def await_event(name, reason):
    """Returns the last message."""
    selector = f"--field-selector=involvedObject.name={name},reason={reason}"
    return wait(f"the event {reason} of {name}", 2 * PATIENCE, lambda: get("events", "-A", selector)["items"], 5)[-1]["message"]


def await_condition(resource, condition, *flags):
    until(f"{resource} is {condition}", lambda: run("kubectl", "wait", resource, f"--for=condition={condition}", *flags))


def await_rollout():
    until("the rollout of the DaemonSets", lambda: run("kubectl", "rollout", "status", "-n", "cocoon-node", "daemonsets", "--timeout=30s"))


def with_login(script):
    """As after a `docker login`, which doctor needs."""
    config = {"auths": {REGISTRY: {"auth": base64.b64encode(LOGIN.encode()).decode()}}}
    return run("env", f"DOCKER_AUTH_CONFIG={json.dumps(config)}", "sh", "-ec", script)


def approve_request(host):
    """As docs/install.md says, for an installation without node.approveCertificates."""
    request = until(f"the request of {host.virtual_node}", lambda: next(
        (each["metadata"]["name"] for each in get("csr")["items"] if host.virtual_node in each["metadata"]["name"] and not each["status"]), None))
    expect_in("the requestor", "system:serviceaccount:cocoon-node:vk-cocoon",
              run("env", f"REQUEST={request}", "sh", "-ec", documented.block("docs/install.md", "certificate approve")))


def push_images():
    sh('printf %s "$LOGIN" | hack/push-images --login-stdin "$REGISTRY"')


def helm_upgrade(*flags):
    """Returns the chart's notes."""
    notes = run("helm", "upgrade", "cocoon", "charts/cocoon", "-n", "cocoon-system", "--reset-then-reuse-values", "--wait",
                f"--timeout={4 * PATIENCE}s", *flags)
    await_rollout()
    return notes


def set_spec(**fields):
    return {"snapshotPolicy": "never", "agent": {"mode": "run", "image": IMAGE, "resources": {"requests": {"memory": "512Mi"}}},
            **fields}


def create_set(name):
    """It stays for the later stages."""
    apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": name}, "spec": set_spec()})


@contextlib.contextmanager
def created(kind, name, spec, namespace="default", api="cocoonset.cocoonstack.io/v1"):
    """After a failure the object stays, for the diagnosis."""
    apply({"apiVersion": api, "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec})
    yield
    run("kubectl", "delete", kind, name, "-n", namespace)


@contextlib.contextmanager
def guests_on(host, specs):
    """Yields the guests of new sets, which nothing pins to that host. specs: by name."""
    with contextlib.ExitStack() as sets:
        run("kubectl", "cordon", other_than(host).virtual_node)
        for name, spec in specs.items():
            sets.enter_context(created("CocoonSet", name, spec))
        guests = [Guest(name) for name in specs]
        run("kubectl", "uncordon", other_than(host).virtual_node)
        yield guests
    await_one_vm()


def await_one_vm():
    until("the stage's VMs have ended", lambda: sum(len(host.vms()) for host in vm_hosts()) == 1)


class Guest:
    """The main agent of a set. It remembers the boot id, and a counter in the guest's memory."""

    def __init__(self, name, namespace="default"):
        self.name, self.pod, self.scope = name, f"{name}-0", f"--namespace={namespace}"
        await_condition(f"pod/{self.pod}", "Ready", self.scope)
        self.boot_id, self.counter = self.count()

    @classmethod
    def of_readme(cls):
        name, = (name for found in get("cocoonsets")["items"] if (name := found["metadata"]["name"]).startswith("sandbox-"))
        return cls(name)

    def sh(self, script):
        return run("kubectl", "exec", self.scope, self.pod, "--", "sh", "-ec", script)

    def edit(self, **spec):
        run("kubectl", "patch", self.scope, "cocoonset", self.name, "--type=merge", "-p", json.dumps({"spec": spec}))

    def suspend(self):
        self.edit(suspend=True)
        until("the set is suspended", lambda: get(self.scope, "cocoonset", self.name)["status"]["phase"] == "Suspended")

    def resume(self):
        self.edit(suspend=False)
        await_condition(f"pod/{self.pod}", "Ready", self.scope)
        self.expect_kept()

    def node(self):
        return get(self.scope, "pod", self.pod)["spec"].get("nodeName")

    def host(self):
        return Host.named(self.node())

    def address(self):
        return get(self.scope, "pod", self.pod)["status"]["podIP"]

    def count(self):
        boot_id, counter = until(f"a command in {self.pod}", lambda: self.sh(
            "cat /proc/sys/kernel/random/boot_id; echo >> /dev/shm/count; wc -l < /dev/shm/count")).split()
        return boot_id, int(counter)

    def expect_kept(self):
        boot_id, counter = self.count()
        expect("the guest's boot id, and whether its counter has grown", (boot_id, counter > self.counter), (self.boot_id, True))
        self.counter = counter
