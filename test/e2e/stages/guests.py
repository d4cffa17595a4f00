"""What users do with guests."""
import os
import pathlib
import re
import socket

from cases import expect_in
from lab_https import Site, fingerprint
from lab_machine import Listener
from rig.host import hosts
from rig.services import SITE, SITE_ADDRESS, server_context
from rig.shell import apply, get, run, sh, until
from scenario import expect

from .common import IMAGE, Guest, await_condition, await_one_vm, created, helm_upgrade, set_spec, vm_hosts

ALLOW_CREDENTIALS = "--set=node.environmentNamespaces={default}"
CLAIM = """
from cocoon_sandbox import claim
with claim("warm") as box:
    box.write("/tmp/note", "written")
    print(box.run(["cat", "/proc/sys/kernel/random/boot_id", "/tmp/note"], check=True).text)
"""


def egress():
    """A server outside the cluster sees the address of the guest's host."""
    guest = Guest.of_readme()
    with Listener(socket.create_server((SITE_ADDRESS, 80))) as server:
        expect("the response", until("the server", lambda: guest.sh(f"timeout 5 wget -qO- http://{SITE_ADDRESS}/")), "hello")
    expect("the source", server.received[-1][0], guest.host().address)


def hibernate():
    """With the README's values, the resumed guest maps its snapshot's memory and has an overlay on its disk."""
    guest = Guest.of_readme()
    host = guest.host()
    guest.suspend()
    until("the VM has ended", lambda: not host.vms())
    guest.resume()
    qemu, = guest.host().vms()
    process = pathlib.Path(f"/proc/{qemu}")
    expect("how QEMU maps the snapshot", set(re.findall(r" (r\S+) .*/memory-ranges", (process / "maps").read_text())), {"rw-p"})
    expect_in("QEMU's arguments", "qcow2", (process / "cmdline").read_text())


def pool():
    """A claim gets the guest that was waiting, and the pool starts another."""
    def await_new_set(known):
        name, = until("the pool's next set", lambda: {found["metadata"]["name"] for found in get("cocoonsets")["items"]} - known)
        return Guest(name)

    known = {Guest.of_readme().name}
    with created("CocoonPool", "warm", {"replicas": 1, "template": {"spec": set_spec()}}):
        await_condition("cocoonpool/warm", "Ready")
        waiting = await_new_set(known)
        expect("the claimed guest's boot id and file", run("python3", "-c", CLAIM).split(), [waiting.boot_id, "written"])
        expect("the next guest's files", await_new_set(known | {waiting.name}).sh("find /tmp -name note"), "")
    await_one_vm()


def network_policy():
    """The clients are a guest and an ordinary pod, on other hosts than the server. A policy admits each of them in turn."""
    server = Guest.of_readme()
    other, = (host for host in vm_hosts() if host != server.host())
    server.sh("mkdir -p /www; echo open > /www/index.html; httpd -p 8000 -h /www")
    request = f"timeout 5 wget -qO- http://{server.address()}:8000/ || echo blocked"
    clients = {"peer-0": {"cocoonset.cocoonstack.io/family": "peer"}, "ordinary": {"role": "client"}}

    def await_open_to(*admitted):
        def responses():
            found = {pod: run("kubectl", "exec", pod, "--", "sh", "-c", request) for pod in clients}
            expect("the responses", found, {pod: "open" if pod in admitted else "blocked" for pod in clients})
            return found
        until("the policy applies", responses)

    apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "ordinary", "labels": clients["ordinary"]},
           "spec": {"nodeName": next(host.name for host in hosts() if host != server.host()), "terminationGracePeriodSeconds": 0,
                    "containers": [{"name": "client", "image": IMAGE, "command": ["sleep", "3600"]}]}})
    with created("CocoonSet", "peer", set_spec(nodeName=other.virtual_node)):
        expect("the other guest's host", Guest("peer").host(), other)
        await_open_to(*clients)
        for pod, labels in clients.items():
            policy = {"podSelector": {"matchLabels": {"cocoonset.cocoonstack.io/family": server.name}},
                      "ingress": [{"from": [{"podSelector": {"matchLabels": labels}}]}]}
            with created("NetworkPolicy", "server", policy, api="networking.k8s.io/v1"):
                await_open_to(pod)
    sh("kubectl delete pod ordinary")
    server.sh("kill $(pidof httpd)")
    await_one_vm()


def credential():
    """The proxy runs in the agent's pod. The guest booted before an upgrade allowed credentials."""
    guest, key = Guest.of_readme(), f"Bearer {os.urandom(16).hex()}"
    if "environmentNamespaces" not in sh("helm get values cocoon -n cocoon-system"):
        helm_upgrade(ALLOW_CREDENTIALS)
    with Site(server_context(), SITE_ADDRESS):
        run("kubectl", "cocoon", "credential", "site", "--domain", SITE, stdin=key)
        guest.edit(egress={"domains": [{"name": SITE, "credential": {"secretName": "site"}}]})
        await_condition(f"cocoonset/{guest.name}", "CredentialsReady")
        guest.expect_kept()
        expect("the key that the server got", guest.sh(f"curl -sS -H 'Authorization: dummy' https://{SITE}/"), fingerprint(key))
        expect("a request for another host",
               guest.sh(f"curl -sS -o /dev/null -w '%{{http_code}}' -H 'Host: other.example.com' https://{SITE}/"), "421")
    guest.edit(egress=None)
