"""The stages of `make up-test`, in their order. Each starts what it needs, so any of them can run alone."""
import contextlib
import json
import os
import re
import signal
import socket
import sys
import threading
import time

import disk
import documented
import e2b_sdks
import images
import isolation
import reader
import under_systemd
import upgrade
import warm_pool
from credential import credential_kept
from machine import INTERNET, ROUTER, SITES, outside
from steps import PATIENCE, apply, claim, contains, ensure_up, memory_kept, scale_pool

from case_runner import Skipped
from cluster import IMAGE, wait
from scenario import expect


def interrupt(m, command, after, how=signal.SIGINT):
    process, output = m.start(command), ""
    while after not in output and (line := process.stdout.readline()):
        output += line
    contains(output, after)
    time.sleep(0.2)
    os.killpg(process.pid, how)
    output += process.communicate()[0]
    expect(f"a traceback in {output}", "Traceback" in output, False)


@contextlib.contextmanager
def port_taken(m, port):
    with m.start(f"{sys.executable} -uc 'import socket, sys; s = socket.create_server((\"127.0.0.1\", {port})); print(); sys.stdin.read()'") as holder:
        expect("the output of the port's holder", holder.stdout.readline(), "\n")
        yield


def waits_for_lock(m):
    with m.start("flock /run/cocoon-local/lock sh -c 'echo; cat'") as holder:
        expect("the output of the lock's holder", holder.stdout.readline(), "\n")
        interrupt(m, "make down", "Waiting for another")


def refusals(m):
    """bad input changes nothing"""
    other = m.folder / "other"
    (other / "bin").mkdir(parents=True)
    for command in ("make up", "make down DELETE_DATA=1"):
        contains(m.run(f"{command} COCOON_DATA={other}", fails=True), "was not created by make up")
    for content, message in (('{"format": 2}', "has format 2"), ("{", "restore it"), ('{"format": 1, "path": "/old"}', "was created as /old")):
        (other / "cocoon-local.json").write_text(content)
        contains(m.run(f"make down DELETE_DATA=1 COCOON_DATA={other}", fails=True), message)
    expect("the other directory", sorted(os.listdir(other)), ["bin", "cocoon-local.json"])
    contains(m.run("make up IMAGE='a b'", fails=True), "expected a container image")
    contains(m.run("make down DELETE_DATA=no", fails=True), "use 1")
    contains(m.run("make down"), "has no installation")
    contains(m.run("make env", fails=True), "run make up")


def cancelled(m):
    """Ctrl-C during the first make up, with a port in use; the next stage continues from a second Ctrl-C"""
    before = m.network()
    with port_taken(m, 920):
        interrupt(m, "make up", "Applying the chart")
        m.run("make down")
    expect("the network and processes after an interrupted up and a down", (m.network(), m.processes()), (before, {}))
    interrupt(m, "make up", "Filling the pool")


def first(m):
    """the README's first commands, and then its two examples in the same shell"""
    _, with_plugin, example = blocks = documented.blocks("README.md")[:3]
    output = m.run(f"echo '{reader.SEPARATOR}'\n".join(block.script() for block in blocks))
    print(output)
    of_commands, of_plugin, of_example = output.split(reader.SEPARATOR)
    contains(of_plugin, f"\n{with_plugin.output}")
    contains(of_commands, "Runtime: ")
    contains(of_commands, "Hello from Linux")
    expect("the counts before the pause, after it, and in the fork and its source",
           re.findall(r"^[\d ]+$", of_example, re.M), example.output.splitlines())
    expect("the first subnet without a route", m.state()["subnet"], "10.213.2.0/24")


def hashes(m):
    """the quick start's 100 MiB in memory and on disk, through make down and make up"""
    ensure_up(m)
    output = m.shell("make() { TIMEFORMAT=\"make $1 took %0R s\"; time command make \"$@\"; }\n" + documented.HASHES)
    print("     " + ", ".join(re.findall(r"^make \w+ took .*", output, re.M)))
    found = re.findall(r"^([0-9a-f]{64})  (\w+)$", output, re.M)
    expect("hashes", found, [(found[0][0], place) for place in ("memory", "data") * 2])


def manual(m):
    """the blocks of the README and the manual, in their order"""
    ensure_up(m)
    with socket.create_server((INTERNET, 443)):
        sites = [f"{name}:443" for name in SITES]
        expect("what a guest without a domain list reaches", isolation.reached(m, "kubectl cocoon claim python 2> /dev/null --", sites), sites)
        for page in documented.PAGES:
            reader.follow(m, page)
    m.shell("kubectl delete cocoonset/app networkpolicy/app secret/api-keys secret/example; kubectl delete cocoonsnapshots --all")


def twice(m):
    """two more make up at once restart nothing; a second installation is refused; killed servers return"""
    with memory_kept(m, claim(m)):
        before = m.servers()
        expect("servers", len(before), 7)
        m.run("make up & make up; wait $!")
        waits_for_lock(m)
        contains(m.run(f"make up COCOON_DATA={m.folder}/second", fails=True), "another installation")
        expect("the servers' pids", m.servers(), before)
        m.run(f"kill -9 {' '.join(map(str, before.values()))}")
        wait("the servers are back", PATIENCE, lambda: len(m.servers().items() - before.items()) == 7 and m.shell("kubectl cocoon doctor"), 3)


def isolated(m):
    """guests reach only the internet, also after a flush of the rules; neighbours and other users reach nothing; QEMU is confined"""
    pod = claim(m)
    isolation.of_guest(m, pod)
    isolation.of_neighbours(m, m.get(f"pod {pod}")["status"]["podIP"])
    isolation.of_users(m)
    isolation.of_daemons(m)
    isolation.of_hypervisors(m)
    m.run("nft flush ruleset")
    wait("the tables are back", PATIENCE, lambda: m.run(f"nft list table inet cocoon; nft list table inet cocoon_local_{m.state()['id']}"), 1)
    isolation.of_guest(m, pod)


def small_mtu(m):
    """a guest downloads through an uplink that silently drops frames above 1400 bytes"""
    def send():
        with server.accept()[0] as connection:
            connection.sendall(bytes(200000))
    pod = claim(m)
    m.run("ip link set eth0 mtu 1400")
    outside("ip link set wire gso_max_segs 1")
    with socket.create_server((INTERNET, 0)) as server:
        threading.Thread(target=send, daemon=True).start()
        code = f"import socket; print(len(socket.create_connection({server.getsockname()}, 30).makefile('rb').read()))"
        expect("bytes received", m.shell(f'kubectl exec {pod} -- python3 -c "{code}"'), "200000")
    m.run("ip link set eth0 mtu 1500")


def kvm_repaired(m):
    """each make up says why KVM is not used, and uses it after a repair; an emulated guest keeps its memory"""
    pod, program, marker = claim(m), m.data / "bin/cocoon-qemu", m.data / "cocoon-local.json"
    if m.state()["accelerator"] != "tcg":
        raise Skipped("it repairs a host without KVM, and KVM works here", optional=True)
    cause = m.run(f"COCOON_ROOT_DIR={m.data}/vms {program} version | grep ^KVM:").removeprefix("KVM:").strip()
    contains(m.run("make up"), cause)
    with memory_kept(m, pod):
        m.run(f"cp {program} /run/real; cat > /run/kvm; chmod +x /run/kvm; mount --bind /run/kvm {program}",
              stdin='#!/bin/sh\n[ "$1" != version ] || export COCOON_QEMU_ACCELERATOR=kvm\nexec /run/real "$@"\n')
        contains(m.run("make up"), "cocoon-qemu with KVM")
    contains(m.run(f"umount --lazy {program}; make up", fails=True), f"need KVM: {cause}")
    marker.write_text(json.dumps(m.state() | {"accelerator": "tcg"}))
    m.run("make up")


def failing_save(m):
    """one guest cannot be saved: make down fails, and all keep running"""
    good, bad = claim(m), claim(m, "unsaved")
    program, vm = m.state()["cli"] or m.data / "bin/cocoon-qemu", m.get(f"pod {bad}")["metadata"]["annotations"]["vm.cocoonstack.io/name"]
    with memory_kept(m, good, bad):
        m.run(f"cp {program} /run/runtime; cat > /run/failing; chmod +x /run/failing; mount --bind /run/failing {program}", stdin=(
            f'#!/bin/sh\ncase "$*" in "vm hibernate "*{vm}*) echo no space left on device >&2; exit 1; esac\nexec /run/runtime "$@"\n'))
        output = m.run("make down", fails=True)
        m.run(f"umount --lazy {program}")
        contains(output, f"could not save pod default/{bad};")
        contains(output, "no space left on device")
    m.shell("kubectl cocoon doctor; kubectl delete cocoonclaim unsaved")


def interrupted(m):
    """Ctrl-C and kill -9 while guests are saved and resumed; a guest's credential works before and afterwards"""
    with memory_kept(m, pod := claim(m)), credential_kept(m, pod):
        interrupt(m, "make down", "Hibernating")
        interrupt(m, "make up", "resuming any saved guests", signal.SIGKILL)
        interrupt(m, "make down", "Stopping the servers", signal.SIGKILL)
        m.run("make up")


def image(m):
    """IMAGE changes the pool and no claimed guest; a missing image changes nothing"""
    def of_pool():
        return m.get("cocoonpool python")["spec"]["template"]["spec"]["agent"]["image"]
    with memory_kept(m, claim(m)):
        scale_pool(m, 1)
        default = m.state()["default_image"]
        link = m.data / "private/registry/docker/registry/v2/repositories/images/python/_manifests/tags/latest/current/link"
        other = default.replace(":latest", "@" + link.read_text())
        contains(m.run(f"make up IMAGE={other}"), "Hello from Linux")
        contains(m.run(f"make up IMAGE={default}-missing", fails=True), "The pool keeps")
        expect("the pool's image", of_pool(), other)
        m.run("make up IMAGE=default")
        expect("the pool's image", of_pool(), default)


def reboot(m):
    """every kind of guest through make down and a reboot, with no build/, ports in use, and chains that drop as Docker's do"""
    kept, paused = claim(m), claim(m, "paused")
    guest = {"mode": "run", "image": m.state()["default_image"], "resources": {"requests": {"cpu": "100m", "memory": "512Mi"}},
             "guestAgentTimeoutSeconds": PATIENCE}
    apply(m, "CocoonSet", "team", {"snapshotPolicy": "never", "disruptionPolicy": "discard", "agent": guest | {"replicas": 1},
                                   "toolboxes": [guest | {"name": "tools"}]})
    m.shell(f"kubectl wait cocoonset/team --for=jsonpath={{.status.phase}}=Running --timeout={PATIENCE}s")

    def set_deadline(value):
        m.shell(f"kubectl patch cocoonclaim kept --subresource=status --type=merge -p '{json.dumps({'status': {'deadline': value}})}'")

    with memory_kept(m, kept, paused, "team-0", "team-1", "team-tools"):
        m.shell(f"kubectl cocoon suspend {paused[:-2]} --wait")
        deadline = time.strftime("%FT%TZ", time.gmtime(time.time() + 7200))
        set_deadline(deadline)
        m.run("DELETE_DATA=1 make down; make down")
        expect("processes after make down", m.processes(), {})
        m.power_off()
        m.boot(resolver=ROUTER)
        m.run(f"mount -t tmpfs clean {m.build}; iptables -P FORWARD DROP; iptables -P INPUT DROP;"
              "iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -i eth0 -j ACCEPT")
        before, ports = m.network(), m.state()["ports"]
        with port_taken(m, ports["registry"]):
            contains(m.run("make up", fails=True), f"port {ports['registry']} is in use")
        expect("the network and processes after the refusal", (m.network(), m.processes()), (before, {}))
        with port_taken(m, ports["api"]), port_taken(m, ports["kubelet"]):
            contains(m.run("make up"), "kube-apiserver moves")
        expect("the deadline has moved", m.get("cocoonclaim kept")["status"]["deadline"] > deadline, True)
        expect("the suspended set", m.get(f"cocoonset {paused[:-2]}")["status"]["phase"], "Suspended")
        m.shell(f"kubectl cocoon wake {paused[:-2]} --wait")
    isolation.of_guest(m, kept)
    m.shell(f"kubectl delete cocoonset/team cocoonclaim/paused; make down; umount {m.build}")
    expect("the network after make down", m.network(), before)


def power_loss(m):
    """without make down, a guest keeps its disk, and make up reports the lost memory; then the quick start"""
    pod = claim(m)
    m.shell(f"kubectl exec {pod} -- sh -c 'echo written > /root/file; sync'")
    m.power_off()
    m.boot()
    contains(m.run("make up"), f"pod default/{pod} lost its memory")
    expect("the file", m.shell(f"kubectl exec {claim(m)} -- cat /root/file"), "written")
    contains(m.run("export KUBECACHEDIR=/run/kubectl\n" + documented.QUICK_START + "kubectl cocoon doctor; make down"), "\n42\n")


def delete(m):
    """DELETE_DATA=1 with running guests leaves nothing"""
    claim(m)
    m.run("make down")
    before = m.network()
    m.run("make up; make down DELETE_DATA=1")
    expect("the data and the network", (m.data.exists(), m.network()), (False, before))
    wait("all processes have ended", 30, lambda: not m.processes())


def cli(m):
    """HOST_RUNTIME=cli chooses the cocoon CLI, here the simulated one, which is not replaced when it goes missing"""
    m.run("""mkdir /run/dev; cp -ax /dev/. /run/dev; mount --bind /dev/pts /run/dev/pts; touch /run/dev/kvm; mount --rbind /run/dev /dev
              mkdir -p /run/opt/cni/bin; touch /run/opt/cni/bin/{bridge,host-local}; mount -t overlay -o lowerdir=/run/opt:/opt opt /opt
              cd /usr/local/sbin; cat > cocoon; printf '#!/bin/sh\\necho --tar\\n' | tee mkfs.erofs > cloud-hypervisor; chmod +x *""",
          stdin=f"""#!/bin/sh
if [ -n "$COCOON_CNI_CONF_DIR" ]; then
    mkdir -p "$COCOON_ROOT_DIR/cni"; ln -sT "$COCOON_CNI_CONF_DIR" "$COCOON_ROOT_DIR/cni/net.d" 2> /dev/null
fi
export COCOON_SIM_BRIDGE=$(ls /sys/class/net | grep ^cocoon-) COCOON_SIM_SUBNET=10.213.2 COCOON_ROOT_DIR=${{COCOON_ROOT_DIR:-/run/sim}}
exec {m.build}/cocoon-sim "$@"
""")
    contains(m.run(f"make up HOST_RUNTIME=cli IMAGE={IMAGE}"), "Runtime: the cocoon CLI")
    contains(m.run("make up HOST_RUNTIME=qemu", fails=True), "have the runtime cli")
    pod = claim(m)
    boot_id = m.shell(f"kubectl exec {pod} -- boot-id")
    m.run("make down; rm /run/dev/kvm")
    contains(m.run("make up", fails=True), "need the cocoon CLI")
    m.run("touch /run/dev/kvm; make up")
    expect("the boot id", m.shell(f"kubectl exec {pod} -- boot-id"), boot_id)


ALL = [refusals, cancelled, first, warm_pool.warm, hashes, manual, images.examples, twice, isolated, small_mtu, kvm_repaired,
       failing_save, interrupted, image, images.rebuilt, warm_pool.retaken, warm_pool.unchecked, disk.collection,
       under_systemd.logout_and_reboot, reboot, e2b_sdks.e2b, e2b_sdks.cells, power_loss, delete, disk.full_disk, cli]
ON_REQUEST = [upgrade.from_0_4, upgrade.from_0_5, upgrade.from_0_6, upgrade.from_0_7, upgrade.from_0_8]
