"""Stages about disk space."""
import os
import re
import subprocess
import time

from machine import outside
from steps import PATIENCE, await_ready, claim, contains, memory_kept, set_of

from cluster import wait
from scenario import expect

MIB = 1 << 20


def _storage(m):
    return m.data / "private/registry/docker/registry/v2"


def _registry_mib(m):
    return int(subprocess.run(["du", "-sm", _storage(m)], capture_output=True, check=False).stdout.split()[0])


def _repository(m, pod):
    vm = m.get(f"pod {pod}")["metadata"]["annotations"]["vm.cocoonstack.io/name"]
    return _storage(m) / "repositories/cocoon" / vm


def _freeze_in_collection(m):
    """Returns the pid of the collector, which has stopped the registry and has removed nothing yet."""
    collector = m.servers()["docker-registry"]
    table, image = f"inet cocoon_local_{m.state()['id']}", m.state()["default_image"]
    m.shell(f"""export REGISTRY_AUTH_FILE=${{KUBECONFIG%/*}}/registry.json
        skopeo copy --src-tls-verify=false --dest-tls-verify=false docker://{image} docker://$OCI_REGISTRY/deleted
        skopeo delete --tls-verify=false docker://$OCI_REGISTRY/deleted
        registry=$(ps -o pid= --ppid {collector} | head -n 1); kill -STOP $registry
        timeout 120 sh -c "until grep -q 'ShdPnd.*4...$' /proc/$((registry))/status; do sleep 0.2; done"  # SIGTERM
        kill -STOP {collector}; kill -CONT $registry""")
    contains(m.run(f"nft list set {table} held"), "elements")
    return collector


def collection(m):
    """deleted snapshots are freed without make down; a hibernate and a fork overlap that, and a kill in it"""
    kept, source = claim(m), claim(m, "source")
    m.shell(f"""kubectl exec {source} -- sh -c 'head -c 30M /dev/urandom > /dev/shm/data'
                kubectl cocoon snapshot {set_of(source)} named --wait""")
    checksum = m.shell(f"kubectl exec {source} -- cksum /dev/shm/data")
    repositories = [_repository(m, source), _storage(m) / "repositories/cocoon/deleted"]
    for signal in ("CONT", "KILL"):
        fork = f"fork-{signal.lower()}"
        with memory_kept(m, kept):
            collector = _freeze_in_collection(m)
            m.shell(f"kubectl cocoon suspend {set_of(kept)} --wait=false; kubectl cocoon fork named {fork} --wait=false")
            for daemon in ("cocoon-operator", "vk-cocoon"):
                wait(f"{daemon} waits for the registry", 60, lambda d=daemon: d in m.run("ss -tnp state syn-sent"), 0.5)
            m.shell(f"""kill -{signal} {collector}
                        kubectl cocoon suspend {set_of(kept)} --wait; kubectl cocoon wake {set_of(kept)} --wait""")
        await_ready(m, fork)
        expect("the fork's memory", m.shell(f"kubectl exec {fork}-0 -- cksum /dev/shm/data"), checksum)
        repositories.append(_repository(m, f"{fork}-0"))
    with memory_kept(m, kept):
        m.shell(f"kubectl cocoon suspend {set_of(kept)} --wait")
        before = _registry_mib(m)
        m.shell("kubectl delete cocoonset/fork-{cont,kill} cocoonclaim/source cocoonsnapshot/named")
        wait("the repositories are gone", 180, lambda: not any(path.exists() for path in repositories), 1)
        wait("the space is free", 60, lambda: _registry_mib(m) < before - 30, 1)
        print(f"     the registry went from {before} to {_registry_mib(m)} MiB")
        m.shell(f"kubectl cocoon wake {set_of(kept)} --wait")


def _free_mib(m):
    status = os.statvfs(m.data)
    return status.f_bfree * status.f_frsize // MIB


def _fill_up(m):
    """As another program on the same disk would."""
    file = m.data / f"other-{os.urandom(4).hex()}"
    m.run(f"mountpoint {m.data}; fallocate -l {_free_mib(m) - 32}M {file} || true; ! head -c 1G /dev/zero >> {file}")


def _expect_mapped(m, pod):
    """Without any setting, a resumed guest has a private mapping of its snapshot's memory."""
    vm = m.get(f"pod {pod}")["metadata"]["annotations"]["vm.cocoonstack.io/name"]
    qemu, = (pid for words, pid in m.processes().items() if f" guest={vm} " in words)
    expect("how QEMU maps the snapshot", set(re.findall(r" (r\S+) .*/memory-ranges", m.run(f"cat /proc/{qemu}/maps"))), {"rw-p"})


def _pretend_other_sources(m):
    """The next `make up` is an upgrade. This writes in place, since the disk is full."""
    marker, sources = m.data / "cocoon-local.json", m.state()["sources"]
    text = marker.read_text().replace(sources, sources[::-1])
    with marker.open("r+") as file:
        file.write(text)


def full_disk(m):
    """on a small disk, one guest writes without end and one spins; then another program fills the disk"""
    def unmount():
        outside(f"! mountpoint -q {m.data} || umount {m.data}; rm -f {m.folder}/disk")

    def is_paused():
        expect("the third guest's output", m.shell(f"kubectl exec {third} -- sh -c 'echo ok | tee /f; sync'"), "ok")
        return any(entry.get("reason") == "DiskFull" for entry in m.get(f"pod {writer}")["status"]["conditions"])

    m.run("make down DELETE_DATA=1")
    m.power_off()
    outside(f"cd {m.folder}; truncate -s 4500M disk; mkfs.ext4 -qm0 disk; mkdir -p data; mount -o loop disk data")
    m.cleanup.callback(unmount)
    m.boot()
    writer, spinner, third = (claim(m, name) for name in ("writer", "spinner", "third"))
    vm = m.get(f"pod {writer}")["metadata"]["annotations"]["vm.cocoonstack.io/id"]
    expect("the writer has an overlay", len(list(m.data.rglob(f"run/qemu/{vm}/cow.qcow2"))), 1)
    with memory_kept(m, spinner, third):
        for pod, command in ((writer, "yes > /endless"), (spinner, "while [ ! -e /stop ]; do :; done")):
            m.shell(f"""kubectl exec {pod} -- sh -c 'setsid sh -c "{command}" < /dev/null > /dev/null 2>&1 &'""")
        due = time.monotonic() + 2 * PATIENCE
        while not is_paused():  # wait() would tolerate a failing command
            expect("the writer is paused in time", time.monotonic() < due, True)
            time.sleep(5)
        print(f"     the writer is paused with {_free_mib(m)} MiB free", flush=True)
        m.shell(f"kubectl exec {spinner} -- touch /stop")
        contains(m.run("make down; make up"), f"warning: pod default/{writer}")
        expect("the writer is still paused", is_paused(), True)
        _expect_mapped(m, third)
        m.shell(f"kubectl delete cocoonclaim writer; kubectl wait pod/{writer} --for=delete --timeout={PATIENCE}s")
        print(f"     it is deleted, and {_free_mib(m)} MiB are free", flush=True)
    with memory_kept(m, spinner, third):
        m.run("make down")
        _fill_up(m)
        contains(m.run("make up"), "the disk is nearly full")
    with memory_kept(m, spinner, third):
        m.shell(f"kubectl exec {third} -- sh -c 'head -c 150M /dev/urandom > /dev/shm/data'")
        for _ in range(2):  # the node agent frees some space after the first
            _fill_up(m)
            m.shell("sleep 5")
        contains(m.run("make down", fails=True), "MiB free")
    with memory_kept(m, spinner, third):
        m.run(f"rm {m.data}/other-*; make down; truncate -s 0 {m.data}/private/reserve")
        _fill_up(m)
        contains(m.run("make up", fails=True), "reserve is used up")
        _pretend_other_sources(m)
        contains(m.run("make up", fails=True), "reserve is used up")
        m.run(f"rm {m.data}/other-*; make up")
    _fill_up(m)
    m.run("make down DELETE_DATA=1")
    m.power_off()
    unmount()
    m.boot()
