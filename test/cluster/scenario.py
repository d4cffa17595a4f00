"""The main job as stages. Each stage changes what is asked for and then checks, by reading back from kubectl, the registry
and the host, that it has come true. Demo and kill-test walk the same stages."""
import contextlib
import datetime
import json
import urllib.error

from cluster import IMAGE, TOOLBOX_IMAGE, Mismatch, wait
from guest_watch import GuestWatch

SET = "demo"
NAMESPACE = "default"
API_VERSION = "cocoonset.cocoonstack.io/v1"
SNAPSHOT = "before-work"
COUNTS_PER_SECOND = 50
CHECKPOINT_SECONDS = 10


def expect(what, have, want):
    if have != want:
        raise Mismatch(f"{what}: have {have!r}, want {want!r}")


def seconds_between(first, last):
    return (datetime.datetime.fromisoformat(last) - datetime.datetime.fromisoformat(first)).total_seconds()


class Scenario:
    work_seconds = 4  # far more than passes between a resume and the first reading of the guest

    def __init__(self, cluster, say=print, patience=60, may_leave_leases=False):
        self.cluster, self.say, self.patience = cluster, say, patience
        self.may_leave_leases = may_leave_leases
        self.replicas = 2
        self.toolboxes = ["shell"]
        self.left_nodes = set()  # where a guest moved away from: its copy there stays for a day (docs/internals/lifecycle.md)
        self.before_snapshot = {}  # VM name -> its counter just before the CocoonSnapshot was requested
        self.watch = GuestWatch(cluster)
        self.stages = [("create", self.create), ("suspend", self.suspend), ("wake", self.wake),
                       ("scale up", self.scale_up), ("scale down", self.scale_down), ("migrate", self.migrate),
                       ("drain", self.fork_and_drain), ("roll back", self.roll_back), ("fork sets", self.fork_sets),
                       ("expire", self.expire_snapshots), ("lose a host", self.lose_host), ("delete", self.delete)]

    # --- what the world looks like ----------------------------------------------------------------------------------
    def pod_names(self):
        return [f"{SET}-{slot}" for slot in range(self.replicas + 1)] + [
            f"{SET}-{name}" for name in self.toolboxes]

    def vm_names(self):
        """pod name -> VM name, from the pods' annotations."""
        return {name: pod["metadata"]["annotations"]["vm.cocoonstack.io/name"]
                for name, pod in self.cluster.pods(NAMESPACE).items() if name.startswith(SET + "-")}

    def host_vms(self):
        found = {}
        for node in self.cluster.nodes:
            for name, record in node.vms().items():
                if name in found:
                    raise Mismatch(f"VM {name} exists on {found[name][0].name} and on {node.name}")
                found[name] = (node, record)
        return found

    def expect_no_leases(self):
        """A node agent that is killed between the remove of a VM and the release of its lease leaves it to its expiry: nobody knows the MAC any more."""
        if not self.may_leave_leases:
            expect("leases", [lease for node in self.cluster.nodes for lease in node.leases()], [])

    def check_one_of_each(self):
        """Never two VMs of one name: the records, and the guests' processes. A host refuses a second record of a name,
        so a double shows as a process that no record names. One that boots right now is such for a moment."""
        def agree(node):
            expect("pids", node.guest_pids(), sorted(vm["pid"] for vm in node.vms().values() if vm["state"] == "running"))
            return True
        self.host_vms()
        for node in self.cluster.nodes:
            wait(f"one guest process for each running VM of {node.name}", 10, lambda node=node: agree(node))

    def read_counters(self):
        """Reads each running guest's counter. StateLost if any guest has ever gone back or was cold-booted."""
        self.watch.check()
        return {name: self.watch.read(node, record) for name, (node, record) in self.host_vms().items()
                if record["state"] == "running"}

    def stored_tags(self):
        """Without tags that name no manifest. The registry leaves one in its list when a DELETE meets the push of
        another tag, and no request can remove that."""
        def has_manifest(repository, tag):
            try:
                self.cluster.manifest(repository, tag)
            except urllib.error.HTTPError as error:
                if error.code == 404:
                    return False
                raise
            return True
        found = {repository: [tag for tag in tags if has_manifest(repository, tag)] for repository, tags in self.cluster.tags().items()}
        return {repository: tags for repository, tags in found.items() if tags}

    def await_reclaim(self):
        """Only the bases stay while the guests run."""
        bases = {"base", "base-for-forks"}

        def are_reclaimed():
            expect("tags", [f"{vm}:{tag}" for vm, tags in self.stored_tags().items() for tag in tags if tag not in bases], [])
            return True
        wait("the hibernate tags are reclaimed", self.patience, are_reclaimed, 0.2)

    def describe_tag(self, vm, tag="hibernate"):
        """Its sizes in words."""
        manifest, digest = self.cluster.manifest(vm, tag)
        size = sum(layer["size"] for layer in manifest["layers"])
        uploaded = int(manifest["annotations"].get("cocoonstack.snapshot.uploaded-bytes", size))
        return f"{vm}:{tag} {digest[:19]} {size >> 10} KiB, of which {uploaded >> 10} KiB were uploaded"

    def phase(self):
        return self.cluster.cocoonset(SET, NAMESPACE).get("status", {}).get("phase")

    def settled(self, phase):
        """The set reports this phase for its present generation."""
        found = self.cluster.cocoonset(SET, NAMESPACE)
        status = found.get("status", {})
        return status.get("phase") == phase and status.get("observedGeneration") == found["metadata"]["generation"] and found

    def check_running(self):
        found = wait("phase Running", self.patience, lambda: self.settled("Running"), 0.2)
        status = found["status"]
        expect("status.readyAgents", status["readyAgents"], self.replicas + 1)
        expect("status.desiredAgents", status["desiredAgents"], self.replicas + 1)
        expect("status.readyToolboxes", status.get("readyToolboxes", 0), len(self.toolboxes))
        # The status with Ready=True lands before the annotation; the set may see it first.
        wait("lifecycle ready", self.patience, lambda: all(
            p["metadata"]["annotations"].get("vm.cocoonstack.io/lifecycle-state") == "ready"
            for p in self.cluster.pods(NAMESPACE).values()), 0.2)
        pods = self.cluster.pods(NAMESPACE)
        expect("pods", sorted(pods), sorted(self.pod_names()))
        names = self.vm_names()
        vms = self.host_vms()
        expect("VMs on the hosts", sorted(vms), sorted(names.values()))
        for pod_name, vm_name in names.items():
            node, record = vms[vm_name]
            pod = pods[pod_name]
            annotations = pod["metadata"]["annotations"]
            expect(f"state of {vm_name}", record["state"], "running")
            expect(f"pod {pod_name} annotation id", annotations.get("vm.cocoonstack.io/id"), record["id"])
            leases = {lease["mac"]: lease["ip"] for lease in node.leases()}
            ip = leases.get(record["network_configs"][0]["mac"])
            expect(f"pod {pod_name} status.podIP", pod["status"].get("podIP"), ip)
            expect(f"pod {pod_name} annotation ip", annotations.get("vm.cocoonstack.io/ip"), ip)
        return self.read_counters()

    # --- requests ---------------------------------------------------------------------------------------------------
    def requesting(self):
        """Encloses the one request of each stage; kill-test strikes here."""
        return contextlib.nullcontext()

    def patch(self, **spec):
        with self.requesting():
            self.cluster.patch("cocoonset", SET, {"spec": spec}, NAMESPACE)

    @contextlib.contextmanager
    def slow_push(self, node, seconds, pushes=1):
        """The next push of the node takes that much longer. A guest that runs on meanwhile loses what it counts."""
        push = node.calls("snapshot.export") + 1
        node.faults("".join(f"snapshot.export {push + later} hang {int(seconds * 1000)}\n" for later in range(pushes)))
        self.say(f"  the push is slowed by {seconds} s, and the guest's counter is read all the time")
        yield
        node.faults("")
        expect("the slowed push took place", node.calls("snapshot.export") >= push, True)

    def tell_resume(self, vm):
        guest = self.watch.history(vm)
        if not guest.resume:
            raise Mismatch(f"guest {vm} was not seen to resume")
        self.say(f"  {vm}: highest counter before {guest.resume.before}, first after {guest.resume.after}, silent for"
                 f" {guest.resume.silent_seconds:.1f} s, boot id still {guest.boot_id} ({guest.readings} readings)")

    # --- stages -----------------------------------------------------------------------------------------------------
    def create(self):
        self.say("applying CocoonSet demo: a main agent, two sub-agents forked from it, and a toolbox")
        with self.requesting():
            self.cluster.apply({
                "apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                "metadata": {"name": SET, "namespace": NAMESPACE},
                "spec": {"snapshotPolicy": "never",
                         "agent": {"replicas": self.replicas, "image": IMAGE, "mode": "run",
                                   "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}},
                         "toolboxes": [{"name": "shell", "image": TOOLBOX_IMAGE, "mode": "run"}]}})
        counters = self.check_running()
        for vm, value in sorted(counters.items()):
            self.say(f"  {vm} runs, its guest counts: {value}")

    def suspend(self):
        wait("the guests have counted to 50", 30, lambda: (c := self.read_counters()) and min(c.values()) >= 50)
        names = self.vm_names()
        self.say("spec.suspend: true")
        self.patch(suspend=True)
        wait("phase Suspended", self.patience, lambda: self.settled("Suspended"), 0.2)
        expect("VMs on the hosts", sorted(self.host_vms()), [])
        self.expect_no_leases()
        tags = self.cluster.tags()
        expect("hibernate tags", sorted(r for r, t in tags.items() if "hibernate" in t), sorted(names.values()))
        for pod, vm in sorted(names.items()):
            expect(f"artifactType of {vm}:hibernate", self.cluster.manifest(vm, "hibernate")[0]["artifactType"],
                   "application/vnd.cocoonstack.snapshot.v3+json")
            self.say(f"  {self.describe_tag(vm)} (last counter {self.watch.history(vm).highest})")
        expect("pods still there", sorted(self.cluster.pods(NAMESPACE)), sorted(self.pod_names()))

    def wake(self):
        self.say("spec.suspend: false")
        self.patch(suspend=False)
        for vm in sorted(self.check_running()):
            self.tell_resume(vm)
        self.await_reclaim()

    def scale_up(self):
        self.replicas = 3
        self.say("spec.agent.replicas: 3")
        self.patch(agent={"replicas": 3})
        self.say(f"  {len(self.check_running())} guests run")

    def scale_down(self):
        self.replicas = 1
        self.say("spec.agent.replicas: 1")
        self.patch(agent={"replicas": 1})
        wait("three pods left", self.patience, lambda: sorted(self.cluster.pods(NAMESPACE)) == sorted(self.pod_names()))
        wait("three VMs left", self.patience, lambda: len(self.host_vms()) == 3)
        self.say(f"  {len(self.check_running())} guests run")

    def migrate(self):
        source, target = self.cluster.nodes[0], self.cluster.add_node()
        self.replicas, self.toolboxes = 0, []
        self.say("spec.agent.replicas: 0, no toolbox")
        self.patch(agent={"replicas": 0}, toolboxes=[])
        wait("one pod and one VM are left", self.patience, lambda: len(self.cluster.pods(NAMESPACE)) == len(self.host_vms()) == 1)
        [vm] = self.check_running()
        self.say(f"spec.nodeName: {target.name} (the running main migrates to a second host)")
        with self.slow_push(source, 1.5, pushes=2):  # with format v3 the first is the pre-copy
            self.patch(nodeName=target.name)
            wait(f"the main runs on {target.name}", self.patience, lambda: target.vms().get(vm, {}).get("state") == "running")
        self.check_running()
        self.tell_resume(vm)
        self.left_nodes = {source.name}

    def add_fork(self):
        self.replicas = 1
        self.say("spec.agent.replicas: 1, no spec.nodeName (a sub-agent is forked from the main, and both may run anywhere)")
        self.patch(agent={"replicas": 1}, nodeName=None)
        self.check_running()

    def fork_and_drain(self):
        self.add_fork()
        for vm in self.drain(self.cluster.nodes[1], self.cluster.nodes[0]):
            self.tell_resume(vm)

    def drain(self, source, target):
        """Moves the main and its fork, and returns their VM names."""
        vms = sorted(self.read_counters())
        expect(f"VMs on {source.name}", sorted(source.vms()), vms)
        # A fork has its main's boot id, so only the host can tell a second fork from a resume.
        forks = target.calls("snapshot.save")
        self.say(f"kubectl drain {source.name}")
        self.cluster.kubectl("drain", source.name, "--ignore-daemonsets")
        expect(f"VMs on {source.name} when the drain has returned", sorted(source.vms()), [])
        wait(f"the guests run on {target.name}", self.patience,
             lambda: sorted(vm["config"]["name"] for vm in target.records("vms") if vm["state"] == "running") == vms, 0.2)
        self.check_running()
        expect("snapshots taken for a fork", target.calls("snapshot.save"), forks)
        expect("status.stateLosses", self.cluster.cocoonset(SET, NAMESPACE)["status"].get("stateLosses", []), [])
        self.cluster.kubectl("uncordon", source.name)
        self.say(f"  the main and its fork run on {target.name}, and the set reports no loss")
        self.await_reclaim()
        self.left_nodes = {source.name}
        return vms

    def snapshots(self):
        return {found["metadata"]["name"]: found for found in self.cluster.get("cocoonsnapshots", "-n", NAMESPACE)["items"]}

    def await_snapshot(self, name):
        return wait(f"CocoonSnapshot {name} is ready", self.patience,
                    lambda: (found := self.snapshots().get(name, {})).get("status", {}).get("readyToUse") and found, 0.2)

    def work(self):
        """Returns the counters afterwards."""
        goals = {vm: counter + self.work_seconds * COUNTS_PER_SECOND for vm, counter in self.read_counters().items()}
        return wait("the guests have worked", self.patience,
                    lambda: (now := self.read_counters()) and all(now[vm] >= goals[vm] for vm in goals) and now, 0.5)

    def roll_back(self):
        """Needs the running watch: the first guest to resume may count past its old value before the last one is ready."""
        self.say(f"applying CocoonSnapshot {SNAPSHOT} of the running set")
        self.before_snapshot = self.read_counters()
        processes = {vm: record["pid"] for vm, (_, record) in self.host_vms().items()}
        self.cluster.apply({"apiVersion": API_VERSION, "kind": "CocoonSnapshot", "metadata": {"name": SNAPSHOT, "namespace": NAMESPACE},
                            "spec": {"source": {"kind": "CocoonSet", "name": SET}}})
        tag = self.await_snapshot(SNAPSHOT)["status"]["tag"]
        expect("processes of the guests", {vm: record["pid"] for vm, (_, record) in self.host_vms().items()}, processes)
        for vm, counter in sorted(self.before_snapshot.items()):
            self.say(f"  {self.describe_tag(vm, tag)} (counter {counter} just before)")
        worked = self.work()
        self.say(f"the guests have worked on to {', '.join(map(str, worked.values()))}; spec.restore.snapshotName: {SNAPSHOT}")
        with self.watch.may_go_back(*worked):
            self.patch(restore={"snapshotName": SNAPSHOT})
            restore = wait("the rollback is completed", self.patience, lambda: (
                found := self.cluster.cocoonset(SET, NAMESPACE)["status"].get("restore", {})).get("phase") == "Completed" and found, 0.2)
            wait("the guests run again", self.patience, self.check_running, 0.2)
        for vm in sorted(worked):
            self.tell_resume(vm)
            resume = self.watch.history(vm).resume
            if not self.before_snapshot[vm] <= resume.after < worked[vm]:
                raise Mismatch(f"guest {vm} did not return from {worked[vm]} to the snapshot, which was taken at"
                               f" {self.before_snapshot[vm]}: {resume}")
        expect("snapshots", sorted(self.snapshots()), sorted([SNAPSHOT, restore["replacedSnapshotName"]]))
        self.say(f"  the state that this replaced is CocoonSnapshot {restore['replacedSnapshotName']}")

    def home_and_other(self):
        """The main's host, and the other one."""
        home = self.host_vms()[self.vm_names()[f"{SET}-0"]][0]
        return home, next(node for node in self.cluster.nodes if node is not home)

    def fork_sets(self):
        main, (_, other) = self.vm_names()[f"{SET}-0"], self.home_and_other()
        names = ["fork-a", "fork-b", "fork-c"]
        self.say(f"applying three sets with spec.fromSnapshot: {SNAPSHOT}, spec.nodeName: {other.name}")
        agent = {**self.cluster.cocoonset(SET, NAMESPACE)["spec"]["agent"], "replicas": 0}
        self.cluster.apply(*[
            {"apiVersion": API_VERSION, "kind": "CocoonSet", "metadata": {"name": name, "namespace": NAMESPACE},
             "spec": {"fromSnapshot": SNAPSHOT, "nodeName": other.name, "snapshotPolicy": "never", "agent": agent}} for name in names])
        for name in names:
            status = wait(f"{name} runs", self.patience, lambda name=name: (
                found := self.cluster.cocoonset(name, NAMESPACE).get("status", {})).get("phase") == "Running" and found, 0.2)
            vm = status["agents"][0]["vmName"]
            node, record = self.host_vms()[vm]
            counter, boot_id = self.watch.read(node, record), self.watch.history(vm).boot_id
            expect(f"host and boot id of {vm}", (node.name, boot_id), (other.name, self.watch.history(main).boot_id))
            if counter < self.before_snapshot[main]:
                raise Mismatch(f"guest {vm} counts {counter}, and the snapshot was taken at {self.before_snapshot[main]}")
            self.say(f"  {name} runs on {node.name} at {status['agents'][0]['ip']}: boot id {boot_id}, counter {counter}")
        self.cluster.kubectl("-n", NAMESPACE, "delete", "cocoonset", *names, f"--timeout={self.patience}s")
        self.check_running()

    def expire_snapshots(self):
        self.say("spec.ttlSecondsAfterFinished: 0 on both snapshots")
        for name in self.snapshots():
            self.cluster.patch("cocoonsnapshot", name, {"spec": {"ttlSecondsAfterFinished": 0}}, NAMESPACE)
        wait("the snapshots are gone", self.patience, lambda: not self.snapshots(), 0.2)
        self.await_reclaim()
        self.say("  they are deleted, and so are their tags")

    def collect_pods(self):
        self.say("  deleting its pods by force, as the pod garbage collector would after 40 to 60 s")
        self.cluster.kubectl("-n", NAMESPACE, "delete", "pod", *self.pod_names(), "--force", "--wait=false")

    def lose_host(self):
        home, other = self.home_and_other()
        self.say(f"spec.checkpoints.interval: {CHECKPOINT_SECONDS}s")
        self.patch(checkpoints={"interval": f"{CHECKPOINT_SECONDS}s"})
        names, push_seconds = self.vm_names(), 0
        for pod, vm in sorted(names.items()):
            checkpoint = self.await_snapshot(f"{pod}-checkpoint-2")
            self.say(f"  {self.describe_tag(vm, checkpoint['status']['tag'])}")
        self.work()
        for checkpoint in self.snapshots().values():
            if finished := checkpoint.get("status", {}).get("completionTime"):  # both times are rounded down
                push_seconds = max(push_seconds, seconds_between(checkpoint["metadata"]["creationTimestamp"], finished) + 1)
        expect(f"VMs on {home.name}", sorted(home.vms()), sorted(names.values()))
        self.cluster.observe()
        self.say(f"killing {home.name} with its agent and its VMs; kubectl delete node {home.name}")
        with self.watch.may_go_back(*names.values()):
            self.cluster.lose_node(home)
            self.cluster.kubectl("delete", "node", home.name)
            self.collect_pods()
            wait(f"the guests run on {other.name}", self.patience, lambda: sorted(
                vm["config"]["name"] for vm in other.records("vms") if vm["state"] == "running") == sorted(names.values()), 0.2)
            wait("the set runs", self.patience, self.check_running, 0.2)
        losses = {loss["podName"]: loss for loss in self.cluster.cocoonset(SET, NAMESPACE)["status"].get("stateLosses", [])}
        expect("status.stateLosses", {pod: loss["cause"] for pod, loss in losses.items()}, dict.fromkeys(names, "ResumedFromCheckpoint"))
        for pod, vm in sorted(names.items()):
            self.tell_resume(vm)
            resume = self.watch.history(vm).resume
            lost_seconds = max(resume.before - resume.after, 0) / COUNTS_PER_SECOND
            self.say(f"    lost {lost_seconds:.1f} s of work; allowed are the interval of {CHECKPOINT_SECONDS} s and a push of"
                     f" {push_seconds:.0f} s")
            self.say(f"    status.stateLosses: {losses[pod]['message']}")
            if lost_seconds > CHECKPOINT_SECONDS + push_seconds:
                raise Mismatch(f"guest {vm} lost more than one interval and one push of work")
        self.patch(checkpoints=None)
        self.await_reclaim()
        self.left_nodes = set()

    def delete(self):
        self.say("deleting the CocoonSet")
        with self.requesting():
            self.cluster.kubectl("-n", NAMESPACE, "delete", "cocoonset", SET, "--wait=false")
        wait("the set is gone", self.patience, lambda: not self.cluster.get("cocoonsets", "-A")["items"], 0.2)
        expect("pods", sorted(self.cluster.pods(NAMESPACE)), [])
        expect("VMs on the hosts", sorted(self.host_vms()), [])
        self.expect_no_leases()
        expect("registry", self.stored_tags(), {})
        hosts = [node for node in self.cluster.nodes if node.name not in self.left_nodes]
        left = [name for node in hosts for name in node.snapshots() if not name.startswith("vk-pulled-")]
        expect("snapshots on the hosts", left, [])
        wait("the hosts' snapshot caches are empty", self.patience, lambda: not any(node.snapshots() for node in hosts), 0.2)
        self.say("  registry empty, no VM, no lease, no snapshot" +
                 "".join(f"; what moved away from {name} is kept there for a day" for name in sorted(self.left_nodes)))


def describe_failure(cluster):
    """What a person would look at next."""
    lines = []
    for words in (["get", "cocoonset,pods", "-A", "-o", "wide"], ["get", "events", "-A", "--sort-by=.lastTimestamp"]):
        try:
            lines.append(cluster.kubectl(*words))
        except Exception as error:
            lines.append(str(error))
    return "\n".join(lines + [cluster.logs_tail()])


__all__ = ["Scenario", "describe_failure", "json"]
