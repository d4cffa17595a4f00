"""test/run kill-test, or kill-test-node [KILLS=n]: kill -9 of either daemon in each stage of the main job, on real servers. With NODE=1
only vk-cocoon is killed, and every third time its whole host reboots: the agent, its CLI calls and all guests die, and the
files stay. The daemon is started again and the stage must still come true.

The guests are read all the time. None may return less than it did before or change its boot id, unless it was running,
unsaved, when its host went down; then the set must show the loss. No VM may exist twice.

Two in three kills of vk-cocoon strike in the middle of a drawn call of the CLI, the others at a drawn moment. Each line
says what was cut off, the end how often each stage was hit. There are 40 kills, with NODE=1 200; of 100 or more with
NODE=1, one reboot must have cut off a push."""
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import random
import shutil
import sys
import tempfile
import time

from api import ApiCluster
from cluster import Mismatch, enter_namespace, wait
from scenario import NAMESPACE, SET, Scenario, describe_failure

# Calls that change something, by the stage in which the node agent makes them.
CALLS = {"create": ("vm.run", "snapshot.save", "vm.clone"), "suspend": ("vm.hibernate", "snapshot.export", "vm.rm"),
         "wake": ("vm.clone",), "scale up": ("vm.clone",), "scale down": ("vm.rm",), "delete": ("vm.rm",)}
READS = ("help", "version", "vm.status", "vm.list", "vm.inspect", "vm.exec", "snapshot.list", "snapshot.inspect",
         "image.inspect")
AIM_S = 8  # a call that is not made within that time is not waited for any longer
STALL_MS = 300  # the call that is aimed at waits that long half-way, where it is hit, or it would be over in a moment
FULL_KILLS = 100  # from here on a run that hit no push has failed; a short one may miss it by chance
Strike = collections.namedtuple("Strike", "number stage daemon is_reboot aim delay pause")


def running_calls(node):
    """The verbs of the CLI calls that run now and change something."""
    found = set()
    for line in (node.root / "sim/call.log").read_text().splitlines()[-200:]:
        _, pid, call = line.split()[:3]
        verb = call.partition("#")[0]
        with contextlib.suppress(OSError):  # it has ended
            if verb not in READS and verb.replace(".", "\0").encode() in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes():
                found.add(verb)
    return sorted(found)


def unsaved_guests(node):
    """Of a host that is down: the VMs that were running and have no complete snapshot of their last moment."""
    saves = [s for s in node.records("snapshots") if not s.get("pending") and not s["name"].startswith("fork-")]
    return [vm["config"]["name"] for vm in node.records("vms") if vm["state"] == "running" and
            not any(s["id"] in vm.get("snapshot_ids", {}) and s["created_at"] > vm["started_at"] for s in saves)]


class KillScenario(Scenario):
    """One round: each stage's request is followed by a strike, and only then by the stage's checks."""

    def __init__(self, cluster, hits):
        super().__init__(cluster, lambda text: None, patience=150, may_leave_leases=True)
        self.stages = [(name, stage) for name, stage in self.stages if name in CALLS]
        self.node, self.hits, self.strike = cluster.nodes[0], hits, None
        self.lost = {}  # VM name -> when its host went down under it, until the set has shown that

    @contextlib.contextmanager
    def requesting(self):
        strike, self.strike = self.strike, None
        if not strike:
            yield
            return
        call = self.node.calls(strike.aim) + 1 if strike.aim else 0
        if strike.aim == "snapshot.export" or strike.aim and strike.number % 2:
            self.node.faults(f"{strike.aim} {call} stall {STALL_MS}\n")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            struck = pool.submit(self.carry_out, strike, call)
            yield
            struck.result()

    def carry_out(self, strike, call):
        end = time.monotonic() + AIM_S
        while strike.aim and self.node.calls(strike.aim) < call and time.monotonic() < end:
            time.sleep(0.002)
        time.sleep(strike.delay)
        daemon, old, lost = strike.daemon, strike.daemon.pid, []
        if not daemon.alive():
            raise Mismatch(f"{daemon.name} was not running: status {daemon.process.returncode}")
        calls = running_calls(self.node) if daemon is self.node.vk else []
        if strike.is_reboot:
            self.node.power_off()
            lost = unsaved_guests(self.node)
        else:
            daemon.kill()
        for name in lost:
            # A guest that had never answered has nothing that a user could miss.
            if self.watch.history(name).boot_id:
                self.lost[name] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            self.watch.forget(name)
        self.node.faults("")
        time.sleep(strike.pause)
        daemon.start()
        kind = "reboot" if strike.is_reboot else "kill"
        self.hits[strike.stage, kind, ", ".join(calls) or "-"] += 1
        print(f"{kind:6} {strike.number:3}  stage {strike.stage:10}  {daemon.name:15}  pid {old} -> {daemon.pid}"
              f"  cut off: {', '.join(calls) or '-':16}" + (f"  running unsaved: {len(lost)}" if strike.is_reboot else ""),
              flush=True)

    def check_running(self):
        """After a reboot the set says Running until the node has found its guests dead."""
        return wait("the set runs", self.patience, super().check_running, 0.2)

    def tell_resume(self, vm):
        """A guest that was lost did not resume."""

    def check_losses_are_shown(self):
        def not_shown():
            shown = self.cluster.cocoonset(SET, NAMESPACE)["status"].get("stateLosses", [])
            times = {loss.get("vmName"): loss["time"] for loss in shown}
            return sorted(vm for vm in self.vm_names().values() if vm in self.lost and times.get(vm, "") < self.lost[vm])

        def are_shown():
            if missing := not_shown():
                raise Mismatch(f"status.stateLosses lacks {missing}")
            return True
        if self.lost:
            wait("the set shows every loss", 30, are_shown, 0.2)
        self.lost = {}


def draw(number, stage, cluster, random_source, hits):
    """Six stages a round: shifting by the round gives every stage every kind of strike."""
    turn, node_only = number + (number - 1) // len(CALLS), bool(os.environ.get("NODE"))
    daemon = cluster.operator if turn % 2 and not node_only else cluster.nodes[0].vk
    is_reboot = node_only and turn % 3 == 2
    aim = random_source.choice(CALLS[stage]) if daemon is not cluster.operator and random_source.random() < 2 / 3 else None
    if stage == "suspend" and is_reboot and not pushes_hit(hits):
        aim = "snapshot.export"  # what the end demands is not left to the draw
    return Strike(number, stage, daemon, is_reboot, aim, random_source.uniform(0, 0.05 if aim else 1.5),
                  random_source.uniform(0, 0.3))


def pushes_hit(hits):
    return sum(count for (_, kind, calls), count in hits.items() if kind == "reboot" and "snapshot.export" in calls)


def one_round(cluster, numbers, random_source, hits):
    scenario = KillScenario(cluster, hits)
    with scenario.watch.running():
        for name, stage in scenario.stages:
            number = next(numbers, None)
            scenario.strike = draw(number, name, cluster, random_source, hits) if number else None
            stage()
            scenario.check_one_of_each()
            scenario.read_counters()
            if name != "delete":
                scenario.check_losses_are_shown()


def print_hits(hits):
    for stage in CALLS:
        for kind in ("kill", "reboot"):
            calls = {call: count for (where, what, call), count in sorted(hits.items()) if (where, what) == (stage, kind)}
            if calls:
                print(f"  stage {stage:10} {sum(calls.values()):3} {kind + 's':7}  cut off: " +
                      "; ".join(f"{call} {count}" for call, count in calls.items()))


def main():
    kills = int(sys.argv[1]) if len(sys.argv) > 1 else 200 if os.environ.get("NODE") else 40
    seed = int(os.environ.get("KILL_SEED") or time.time_ns() % 1000000)
    os.environ.setdefault("COCOON_SIM_MEMORY_MIB", "16")  # a save and a push that last long enough to be hit
    print(f"seed {seed} (KILL_SEED={seed} draws the same moments)", flush=True)
    directory = tempfile.mkdtemp(prefix="cocoon-kill-")
    cluster = ApiCluster(directory, os.environ.get("VARIANT") or "release")
    random_source, numbers, rounds, failed = random.Random(seed), iter(range(1, kills + 1)), 0, None
    hits = collections.Counter()
    try:
        cluster.start_servers()
        cluster.start_daemons()
        while rounds * len(CALLS) < kills:
            rounds += 1
            one_round(cluster, numbers, random_source, hits)
            print(f"round {rounds}: the demo ended right", flush=True)
        wait("the node is Ready at the end", 30, lambda: cluster.node_is_ready(cluster.nodes[0].name))
        # The last victim may be so young that SIGTERM would still end it by the signal.
        wait("both daemons answer", 30, lambda: cluster.metrics(None) and cluster.metrics(cluster.nodes[0]))
        if kills >= FULL_KILLS and os.environ.get("NODE") and not pushes_hit(hits):
            raise Mismatch(f"no reboot among {kills} kills cut off a push")
    except Mismatch as mismatch:
        failed = mismatch
        print(f"\nMISMATCH: {mismatch}\n{describe_failure(cluster)}", flush=True)
    except BaseException:
        cluster.stop()
        raise
    try:
        statuses = cluster.stop(remove=False)
        if any(statuses.values()):
            raise Mismatch(f"exit statuses {statuses}")
    except Mismatch as mismatch:
        print(f"\nMISMATCH: {mismatch}\n{cluster.logs_tail()}", flush=True)
        failed = failed or mismatch
    if failed and os.environ.get("KEEP"):
        print("left for inspection:", directory)
    else:
        shutil.rmtree(directory, ignore_errors=True)
    print_hits(hits)
    print(f"kill-test: {0 if failed else kills} passed, {1 if failed else 0} failed")
    sys.exit(bool(failed))


if __name__ == "__main__":
    enter_namespace()
    main()
