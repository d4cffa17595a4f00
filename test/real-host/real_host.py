#!/usr/bin/env python3
"""The main job on the real cocoon CLI and Cloud Hypervisor.

  real_host.py                  starts a cluster and a host, and runs the stages; KEEP=1 then waits for Ctrl-C
  real_host.py again STAGE...   installs the current vk-cocoon on the kept host, and runs these stages
  real_host.py host COMMAND     runs a shell command on the kept host
  real_host.py kubectl WORD...  runs kubectl against the kept cluster

Further words choose stages, such as `boot shrink`. It runs a set of four
guests on Cloud Hypervisor microVMs of 1 vCPU and 512 MiB. It needs root on x86-64, and is not part of CI. The guests boot a
plain image: the Debian with Python of `make up`, plus a layer that deletes files, and a small server as `CMD`.
- `COCOON`, `CLOUD_HYPERVISOR`: the programs, from their releases.
- `GUEST_IMAGE`: an OCI archive to use in place of the plain image.
- `KEEP=1`: keeps host and cluster until Ctrl-C.
- `EMULATE=1`: does not use this machine's KVM.

`GUEST_IMAGE` must be an image with a kernel and systemd that also has sshd and a root password. `skopeo copy
docker://ghcr.io/cocoonstack/cocoon/ubuntu:24.04 oci-archive:guest.tar` writes one.

vk-cocoon runs under its systemd unit in a QEMU machine with Debian 13 and 6 GiB of memory, so this machine's own VMs and
network are not touched. QEMU uses KVM if that has nested virtualization on. Otherwise it emulates a processor with AMD's
virtualization extensions, and times say nothing about performance. On an overloaded machine, a guest's clock can then be
more than the allowed 5 s behind. On Debian 12, take QEMU 10 from the backports.

The test reads the commands that prepare the host from the reference, and caches the disk in `~/.cache/cocoon-dev`. The host's
only link leads to a network namespace with Kubernetes, the registry, the operator and an activator. There is no route out,
and the guests' name server is their gateway. The daemons have the chart's roles and admission policies."""
import contextlib
import fcntl
import json
import os
import pathlib
import platform
import shutil
import signal
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import host_disk  # noqa: E402
import manual  # noqa: E402
from case_runner import Results, choose  # noqa: E402
from cluster import REPO, Mismatch, enter_namespace  # noqa: E402
from control_plane import ControlPlane  # noqa: E402
from default_image import default_layout  # noqa: E402
from demo_pool import client_python  # noqa: E402
from guest_images import PLAIN, SYSTEMD, Images  # noqa: E402
from vm_host import Host, create_link, has_nested_kvm  # noqa: E402
from scenario import expect  # noqa: E402
from session import Session, say  # noqa: E402
from stages import STAGES  # noqa: E402

STATE = REPO / "build/real-host.json"  # locked for as long as its run lasts
VARIANT = os.environ.get("VARIANT") or "release"
PEAK_MIB_MAX = 48
INPUTS = {
    "COCOON": "the cocoon CLI, from https://github.com/cocoonstack/cocoon/releases",
    "CLOUD_HYPERVISOR": "cloud-hypervisor-static, from https://github.com/cloud-hypervisor/cloud-hypervisor/releases",
    "GUEST_IMAGE": "an OCI archive of a guest with systemd and cocoon-agent, or unset it: "
                   "skopeo copy docker://ghcr.io/cocoonstack/cocoon/ubuntu:24.04 oci-archive:guest.tar",
}


def check_inputs() -> None:
    needed = {name: what for name, what in INPUTS.items() if name != "GUEST_IMAGE" or os.environ.get(name)}
    missing = [f"  {name}={os.environ.get(name, '')}: not a file. Set it to the path of {what}"
               for name, what in needed.items() if not os.path.isfile(os.environ.get(name, ""))]
    if os.geteuid() != 0 or platform.machine() != "x86_64":
        missing.append("  it needs root on an x86-64 machine")
    if missing:
        sys.exit("\n".join(["the suite real-host cannot run (see test/real-host/real_host.py):", *missing]))


def prepare(host: Host, cluster: ControlPlane) -> None:
    say("preparing the host with the commands of docs/reference/cocoon-cli.md")
    host.write("cocoon", pathlib.Path(os.environ["COCOON"]).read_bytes())
    host.write("cloud-hypervisor-static", pathlib.Path(os.environ["CLOUD_HYPERVISOR"]).read_bytes())
    host.run(manual.host_commands())
    host.write("/etc/cocoon/kubeconfig", cluster.host_kubeconfig())
    expect("default routes of the host", host.run("ip route show default; ip -6 route show default"), "")
    for command in ("cocoon version", "cloud-hypervisor --version", "mkfs.erofs --version", "uname -sr"):
        say(f"  {command}: {' '.join(host.run(command).splitlines()[0].split())}")


def stays_within_its_memory(session: Session) -> None:
    session.agent.record_peak()
    say(f"peak resident memory of vk-cocoon: {session.agent.peak_kib / 1024:.1f} MiB (at most {PEAK_MIB_MAX})")
    expect("the peak is within its limit", session.agent.peak_kib <= PEAK_MIB_MAX * 1024, True)


def start_agent(session: Session) -> None:
    session.agent.install(session.cluster.build)
    session.agent.run()


def run_stages(state: dict, names: list[str]) -> bool:
    session, results = Session(state, VARIANT), Results()
    if not results.run_stages([start_agent, *(STAGES[name] for name in names), stays_within_its_memory], session):
        session.save_logs()
        say(f"logs are in {state['dir']}")
    for line in session.not_shown:
        print(f"not shown: {line}")
    return results.finish() == 0


def try_lock(file) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def run(state_file) -> bool:
    names = choose(STAGES, words=os.environ.get("ONLY", "").split())
    check_inputs()
    if not try_lock(state_file):
        sys.exit("another run of this checkout is active: end it first")
    state_file.truncate(0)
    disk = host_disk.cached(manual.host_packages())  # needs the machine's own network
    client_python()
    default_layout()
    enter_namespace()
    create_link()
    directory = pathlib.Path(tempfile.mkdtemp(prefix="cocoon-real-host-"))
    cluster, host, has_passed = ControlPlane(directory, VARIANT), Host(directory), False
    try:
        is_emulated = bool(os.environ.get("EMULATE")) or not has_nested_kvm()
        say("starting " + ("an emulated host: times say nothing about performance" if is_emulated else "a host on KVM"))
        host.start(disk, is_emulated)
        say("starting Kubernetes, a registry and the operator")
        cluster.start()
        images = Images(directory, cluster.oci_registry)
        images.publish_plain()
        if archive := os.environ.get("GUEST_IMAGE"):
            images.publish_systemd(archive)
        state = {"pid": os.getpid(), "dir": str(directory), "env": {k: cluster.env[k] for k in ("PATH", "KUBECONFIG")},
                 "registry": cluster.oci_registry, "registry_pid": cluster.registry.pid, "kind": SYSTEMD if archive else PLAIN}
        print(json.dumps(state), file=state_file, flush=True)
        prepare(host, cluster)
        has_passed = run_stages(state, names)
        if os.environ.get("KEEP"):
            say(f"the host keeps running until Ctrl-C; in another shell, see {sys.argv[0]} help")
            with contextlib.suppress(KeyboardInterrupt):
                signal.pause()
    finally:
        host.stop()
        cluster.stop(remove=has_passed)
        for large in ("registry", "images"):
            shutil.rmtree(directory / large, ignore_errors=True)
    return has_passed


def use_kept_host(state_file, verb: str, words: list[str]) -> bool:
    if try_lock(state_file) or not STATE.read_text():
        sys.exit("no host is running: start one with `KEEP=1 test/run real-host`")
    state = json.loads(STATE.read_text())
    namespace = f"/proc/{state['pid']}/ns/net"
    if not os.path.samefile(namespace, "/proc/self/ns/net"):
        os.execvp("nsenter", ["nsenter", f"--net={namespace}", sys.executable, *sys.argv])
    if verb == "again":
        return run_stages(state, choose(STAGES, words=words))
    session = Session(state, VARIANT)
    argv = session.host.argv(" ".join(words)) if verb == "host" else ["kubectl", *words]
    os.execvpe(argv[0], argv, session.cluster.env)


def main(verb: str = "run", *words: str) -> bool:
    if verb not in ("run", "again", "host", "kubectl"):
        sys.exit(__doc__)
    STATE.parent.mkdir(exist_ok=True)
    with STATE.open("a") as state_file:
        return run(state_file) if verb == "run" else use_kept_host(state_file, verb, list(words))


if __name__ == "__main__":
    try:
        sys.exit(0 if main(*sys.argv[1:]) else 1)
    except KeyboardInterrupt:
        sys.exit("real-host: interrupted")
    except Mismatch as problem:
        sys.exit(f"real-host: {problem}")
