"""Runs a test's stages on the rig, in order, until one fails. A stage is a function without arguments."""
import argparse
import contextlib
import json
import os
import pathlib
import signal
import sys
import traceback

from cluster import Mismatch
from scenario import expect

from . import kubeadm, lifetime
from .host import Host, hosts
from .shell import FOLDER, say, sh

RESULTS = FOLDER / "results.json"
CAP_SYS_MODULE = 16


def cpu_seconds():
    """Of all the rig's processes so far."""
    return int(pathlib.Path("/sys/fs/cgroup/cpu.stat").read_text().split()[1]) / 1e6


def expect_kernel_protected(host):
    """Comparing the machine's settings is not enough, since they may already be those that a kubelet wants."""
    expect("the file that took the kubelet's write to kernel.panic", host.path("/run/sysctl/panic").read_text().strip(), "10")
    folders = [*host.path("/proc/sys").iterdir(), host.path("/sys/module")]
    expect("writable settings", [path.name for path in folders if not os.statvfs(path).f_flag & os.ST_RDONLY], ["net"])
    capabilities = host.path("/proc/1/status").read_text().partition("CapBnd:")[2].split()[0]
    expect("the right to load modules", int(capabilities, 16) >> CAP_SYS_MODULE & 1, 0)


def start_cluster(size):
    kubeadm.init()
    for number in range(2, size + 1):
        kubeadm.join(Host(number))
    for host in hosts():
        expect_kernel_protected(host)


def describe_cluster():
    for log in (log for host in hosts() for log in host.logs()):
        with contextlib.suppress(OSError):
            print(f"--- {log}", *(line[:400] for line in log.read_text(errors="replace").splitlines()[-6:]), sep="\n")
    with contextlib.suppress(Mismatch):
        print(sh("kubectl get nodes,pods -A -o wide --request-timeout=30s; kubectl events -A --types=Warning | tail -n 25"))


def run_inside(stages):
    """stages: functions by name. Leaves a boolean for each that has run in RESULTS."""
    results = []
    for name, stage in stages.items():
        before = cpu_seconds()
        say(name)
        try:
            stage()
        except Exception:
            describe_cluster()
            print(f"FAIL {name}\n{traceback.format_exc()}", flush=True)
            results.append(False)
            break
        print(f"ok   {name} ({cpu_seconds() - before:.0f} s of CPU)", flush=True)
        results.append(True)
    say(f"the rig has used {cpu_seconds():.0f} s of CPU")
    RESULTS.write_text(json.dumps(results))


def run_on(rig, names):
    if rig.call(sys.executable, os.path.abspath(sys.argv[0]), *names):
        return [False]
    return json.loads(pathlib.Path(f"/proc/{rig.pid}/root{RESULTS}").read_text())


def run_on_new_rig(names, keeps_rig):
    settings = lifetime.kernel_settings()
    with lifetime.running() as rig:
        results = run_on(rig, names)
        if keeps_rig:
            print(f"the rig runs until process {os.getpid()} is interrupted; use it with --rig={rig.pid}", flush=True)
            with contextlib.suppress(KeyboardInterrupt):
                signal.pause()
    changes = [*(lifetime.kernel_settings() - settings), *filter(os.path.exists, [lifetime.cgroup_of(os.getpid()), FOLDER])]
    print(f"FAIL the_machine_is_unchanged: {changes}" if changes else "ok   the_machine_is_unchanged")
    return [*results, not changes]


def main(description, size, download, first, others):
    """Returns the exit status. A new rig gets `size` hosts and runs the stage `first`, on which the `others` depend.
    download() runs before that, with the machine's network."""
    stages = {"cluster": lambda: start_cluster(size)} | {stage.__name__: stage for stage in (first, *others)}
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("names", nargs="*", metavar="STAGE", help=f"default: all, which are {', '.join(stages)}")
    parser.add_argument("--keep", action="store_true", default=os.environ.get("E2E_KEEP"), help="keep the rig until Ctrl-C")
    parser.add_argument("--rig", type=int, metavar="PID", help="use a kept rig; without a stage, open a shell in it")
    options = parser.parse_args()
    if unknown := set(options.names) - set(stages):
        parser.error(f"no such stage: {', '.join(sorted(unknown))}")
    if FOLDER.exists():
        run_inside({name: stages[name] for name in options.names})
        return 0
    if reason := lifetime.why_not():
        print(f"skipped: the rig: {reason}\n0 passed, 0 failed")
        return 0
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if options.rig and not options.names:
        return lifetime.Rig(options.rig).call("bash")
    if options.rig:
        results = run_on(lifetime.Rig(options.rig), options.names)
    elif options.names == ["cluster"]:
        results = run_on_new_rig(options.names, options.keep)
    else:
        download()
        results = run_on_new_rig(["cluster", first.__name__, *(options.names or stages)], options.keep)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return int(not all(results))
