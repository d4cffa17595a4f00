"""Test cases that run side by side on one control plane. Each has a namespace and a pool of nodes of its own.

A guest counts as kept when it has its boot id, its counter never fell (guest_watch.py), and no set reports a loss."""
import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import os
import secrets
import shutil
import socket
import sys
import tempfile
import threading
from collections.abc import Callable, Sequence

from api import ApiCluster
from case_runner import Results, choose
from cluster import IMAGE, TOOLBOX_IMAGE, Mismatch, as_documents, http_get, wait
from guest_watch import GuestWatch
from scenario import expect

PATIENCE = int(os.environ.get("PATIENCE", "60"))
# More cases would only queue for the processors, until their requests and the product's own time limits run out.
CASES_AT_ONCE = 3 * len(os.sched_getaffinity(0))
SET, VM = "cocoonset.cocoonstack.io/", "vm.cocoonstack.io/"
KEEP_AWAKE, FAR_FUTURE = SET + "keep-awake-until", "2099-01-01T00:00:00Z"


def cocoonset(name="demo", replicas=0, toolboxes=(), agent=None, **spec):
    return {"apiVersion": SET + "v1", "kind": "CocoonSet", "metadata": {"name": name},
            "spec": {"snapshotPolicy": "never",
                     "agent": {"replicas": replicas, "image": IMAGE, "mode": "run", **(agent or {})},
                     "toolboxes": [{"name": box, "image": TOOLBOX_IMAGE, "mode": "run"} for box in toolboxes], **spec}}


def all_roles(name="demo", **spec):
    """A set with a main agent, a sub-agent and a toolbox."""
    return cocoonset(name, replicas=1, toolboxes=["shell"], **spec)


def cocoonsnapshot(name, source="demo", kind="CocoonSet", **spec):
    return {"apiVersion": SET + "v1", "kind": "CocoonSnapshot", "metadata": {"name": name},
            "spec": {"source": {"kind": kind, "name": source}, **spec}}


def is_ready(pod):
    return ("deletionTimestamp" not in pod["metadata"]
            and pod["metadata"].get("annotations", {}).get(VM + "lifecycle-state") == "ready"
            and any(c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", [])))


def expect_in(what, part, text):
    if part not in text:
        raise Mismatch(f"{what}: {part!r} is not in {text!r}")


class SharedCluster(ApiCluster):
    def __init__(self, directory):
        super().__init__(directory, os.environ.get("VARIANT") or "release", nodes=0)
        self.node_lock = threading.Lock()

    def node_is_ready(self, name):
        node = self.api.must("GET", f"/api/v1/nodes/{name}")
        return any(c["type"] == "Ready" and c["status"] == "True" for c in node["status"].get("conditions", []))

    def add_node(self, **environment):
        with self.node_lock:  # the number and the ports of a node are taken only once it runs
            return super().add_node(**environment)

    def clear(self):
        """Leaves no daemon, guest, node or snapshot for the next suite. Namespaces and roles stay."""
        statuses, problems = self.stop_daemons()
        expect("daemons that did not stop cleanly", problems + [name for name, status in statuses.items() if status], [])
        self.operator, self.nodes = None, []
        kinds = [(f"/apis/{SET}v1", crd.stem) for crd in sorted(self.crds.iterdir())] + [("/api/v1", "pods")]

        def remove_objects():
            paths = [f"{group}/namespaces/{found['metadata']['namespace']}/{kind}/{found['metadata']['name']}"
                     for group, kind in kinds for found in self.api.must("GET", f"{group}/{kind}")["items"]]
            for path in paths:
                self.api.call("PATCH", path, {"metadata": {"finalizers": None}}, "application/merge-patch+json")
                self.api.call("DELETE", path + "?gracePeriodSeconds=0")
            expect("objects", paths, [])
            return True
        wait("the previous suite's objects are gone", PATIENCE, remove_objects)
        self.api.must("DELETE", "/api/v1/nodes")
        self.registry.kill()
        shutil.rmtree(self.dir / "registry", ignore_errors=True)
        self.registry.start()
        wait("the registry", PATIENCE, lambda: http_get(self.registry_url + "/v2/"))

    def start_operator(self):
        self.operator.start()
        wait("the operator's metrics", PATIENCE, lambda: self.metrics(None))

    @contextlib.contextmanager
    def operator_stopped(self):
        expect("exit status of the operator", self.operator.stop(), 0)
        try:
            yield
        finally:
            self.start_operator()

    @contextlib.contextmanager
    def operator_with(self, **environment):
        usual = self.operator.env
        with self.operator_stopped():
            self.operator.env = dict(usual, **environment)
        try:
            yield
        finally:
            with self.operator_stopped():
                self.operator.env = usual


class History:
    """Every version of the objects under a path, so that a test need not look at the right moment. `latest` may
    lag; waiting on it spares the API server the polling."""

    def __init__(self, api, path):
        self.api, self.path, self.frames, self.latest = api, path, [], {}
        self.is_closed = threading.Event()
        self.version = "0"
        self.connection = api.connect(3600)
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self):
        """The server ends a watch when its CRD is updated, for example."""
        while not self.is_closed.is_set():
            with contextlib.closing(self.connection), contextlib.suppress(OSError, ValueError, http.client.HTTPException):
                self.connection.request("GET", f"{self.path}?watch=true&resourceVersion={self.version}",
                                        headers={"Authorization": "Bearer " + self.api.token})
                response = self.connection.getresponse()
                for line in response if response.status == 200 else ():
                    self.note(json.loads(line))
            self.is_closed.wait(0.1)

    def note(self, frame):
        if frame["type"] == "ERROR":
            self.version, self.latest = "0", {}  # too old: start again from the present objects
        else:
            self.frames.append(frame)
            name, self.version = frame["object"]["metadata"]["name"], frame["object"]["metadata"]["resourceVersion"]
            others = {key: found for key, found in self.latest.items() if key != name}
            self.latest = others if frame["type"] == "DELETED" else {**others, name: frame["object"]}

    def versions(self, name):
        return [frame["object"] for frame in list(self.frames) if frame["object"]["metadata"].get("name") == name]

    def close(self):
        self.is_closed.set()
        if connected := self.connection.sock:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(connected, socket.SHUT_RDWR)  # below TLS, which the reading thread is in


class Case:
    def __init__(self, cluster, name, interval=0.1):
        """interval: seconds between two readings of each guest."""
        self.cluster, self.api = cluster, cluster.api
        self.namespace = self.pool = name.replace("_", "-")
        self.nodes = []
        self.watch = GuestWatch(self, interval, prefix=f"vk-{self.namespace}-")
        self.core = f"/api/v1/namespaces/{self.namespace}"
        self.sets = f"/apis/{SET}v1/namespaces/{self.namespace}/cocoonsets"
        self.snapshots = f"/apis/{SET}v1/namespaces/{self.namespace}/cocoonsnapshots"
        self.stack = contextlib.ExitStack()

    def __enter__(self):
        self.api.must("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        wait("the service account", PATIENCE, lambda: self.api.get(f"{self.core}/serviceaccounts/default"))
        self.pod_history = self.stack.enter_context(contextlib.closing(History(self.api, f"{self.core}/pods")))
        self.set_history = self.stack.enter_context(contextlib.closing(History(self.api, self.sets)))
        self.stack.enter_context(self.watch.running())
        return self

    def __exit__(self, *problem):
        return self.stack.__exit__(*problem)

    # --- requests ---------------------------------------------------------------------------------------------------
    def add_node(self, **environment):
        self.nodes.append(self.cluster.add_node(**{"VK_NODE_POOL": self.pool, **environment}))
        return self.nodes[-1]

    def kubectl(self, *words, **options):
        return self.cluster.kubectl("-n", self.namespace, *words, **options)

    def apply(self, *manifests):
        items = [{**m, "spec": {"nodePool": self.pool, **m["spec"]}} if m["kind"] == "CocoonSet" else m
                 for m in manifests]
        self.kubectl("apply", "-f", "-", input=as_documents(items))

    def edit(self, name="demo", **spec):
        self.kubectl("patch", "cocoonset", name, "--type=merge", "-p", json.dumps({"spec": spec}))

    def delete(self, *words, name="demo"):
        self.kubectl("delete", "cocoonset", name, "--wait=false", *words)
        self.await_deleted(name)

    def drain(self, node, seconds=280):
        self.kubectl("drain", node.name, "--ignore-daemonsets", f"--timeout={seconds}s")
        expect(f"VMs on {node.name} when the drain has returned", sorted(node.vms()), [])

    def limit_pods(self, count):
        """With a ResourceQuota."""
        hard = {"pods": str(count)}
        self.apply({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "pods"}, "spec": {"hard": hard}})
        wait("the quota", PATIENCE, lambda: self.api.get(f"{self.core}/resourcequotas/pods")["status"].get("hard") == hard)

    def start(self, *manifests, stay_awake=False):
        """Applies sets, and returns {pod name: boot id} once they run. On a busy machine that may take longer than
        spec.idle allows, so such a set is kept awake until then, or with stay_awake until the test says otherwise."""
        may_be_idle = [manifest["metadata"] for manifest in manifests if "idle" in manifest["spec"]]
        for metadata in may_be_idle:
            metadata.setdefault("annotations", {})[KEEP_AWAKE] = FAR_FUTURE
        self.apply(*manifests)
        for manifest in manifests:
            self.await_running(manifest["metadata"]["name"])
        guests = self.mark_forks()
        for metadata in () if stay_awake else may_be_idle:
            self.keep_awake(None, metadata["name"])
        return guests

    def keep_awake(self, until=FAR_FUTURE, name="demo"):
        self.api.merge(f"{self.sets}/{name}", {"metadata": {"annotations": {KEEP_AWAKE: until}}})

    def suspend(self, name="demo"):
        self.edit(name, suspend=True)
        if self.await_phase("Suspended", name)["spec"].get("hibernatePolicy") == "release":
            wait(f"the pod of {name} is released", PATIENCE, lambda: not self.pods(name))

    def mark_forks(self):
        """A fork has the boot id of its main agent, so a second fork could pass for it. This writes an id of its own
        into each sub-agent's memory. Returns {pod name: boot id} of all guests."""
        for pod in self.pods().values():
            if pod["metadata"]["labels"].get(SET + "role") == "sub-agent" and is_ready(pod):
                node, record = self.vm_of(pod)
                guest = self.watch.history(record["config"]["name"])
                with guest.lock, open(node.root / "run/cloudhypervisor" / record["id"] / "memory-ranges", "r+b") as memory:
                    memory.seek(8)
                    memory.write(secrets.token_bytes(8))
                    guest.boot_id = ""
        return self.boot_ids()

    # --- reading ----------------------------------------------------------------------------------------------------
    def cocoonset(self, name="demo"):
        return self.cluster.cocoonset(name, self.namespace)

    def pods(self, name=None):
        """Of one set, or of all sets."""
        selector = f"{SET}name%3D{name}" if name else f"{SET}name"
        return {p["metadata"]["name"]: p for p in self.api.must("GET", f"{self.core}/pods?labelSelector={selector}")["items"]}

    def uids(self):
        return {name: pod["metadata"]["uid"] for name, pod in self.pods().items()}

    def placement(self):
        return {name: pod["spec"].get("nodeName") for name, pod in self.pods().items()}

    def vm_name(self, pod_name="demo-0"):
        return wait(f"pod {pod_name}", PATIENCE, lambda: self.pod_history.versions(pod_name))[-1]["metadata"]["annotations"][VM + "name"]

    def vm_of(self, pod):
        """(node, record)"""
        name = pod["metadata"]["annotations"][VM + "name"]
        found = [(node, vm) for node in self.nodes for vm in node.records("vms") if vm["config"]["name"] == name]
        expect(f"hosts that have VM {name}", [node.name for node, _ in found], [pod["spec"]["nodeName"]])
        return found[0]

    def boot_ids(self):
        """{pod name: boot id} of the ready pods, read from the guests now."""
        found = {}
        for name, pod in self.pods().items():
            if is_ready(pod):
                node, record = self.vm_of(pod)
                self.watch.read(node, record)
                found[name] = self.watch.history(record["config"]["name"]).boot_id
        return found

    def snapshot_digest(self, pod_name="demo-0", tag="hibernate"):
        """None when the registry does not have the tag."""
        try:
            return self.cluster.manifest(self.vm_name(pod_name), tag)[1]
        except OSError as error:
            if getattr(error, "code", None) != 404:
                raise
            return None

    def losses(self):
        return {loss["podName"]: loss for found in self.api.must("GET", self.sets)["items"]
                for loss in found.get("status", {}).get("stateLosses", [])}

    def warnings(self, reason):
        return [event["message"] for event in self.api.must("GET", f"{self.core}/events")["items"]
                if event["type"] == "Warning" and event["reason"] == reason]

    # --- waiting and checking ---------------------------------------------------------------------------------------
    def await_spec(self, name):
        """That of a set with copyOf, once the operator has completed it."""
        return wait(f"{name} has its spec", PATIENCE, lambda: "agent" in (spec := self.cocoonset(name)["spec"]) and spec, 0.2)

    def await_phase(self, phase, name="demo"):
        def is_reached(found):
            self.watch.check()
            status = found.get("status", {})
            expect("phase and generation", (status.get("phase"), status.get("observedGeneration")),
                   (phase, found["metadata"]["generation"]))
            return found
        return wait(f"{name} is {phase}", PATIENCE,
                    lambda: is_reached(self.set_history.latest.get(name) or self.cocoonset(name)) and is_reached(self.cocoonset(name)))

    def await_running(self, name="demo", where=lambda pod: True):
        """All pods of the spec are ready and meet the condition, and the set says Running."""
        spec = self.cocoonset(name)["spec"]

        def are_ready(pods):
            self.watch.check()
            ready = [pod for pod in pods.values()
                     if pod["metadata"].get("labels", {}).get(SET + "name") == name and is_ready(pod) and where(pod)]
            expect("pods that are ready as expected", len(ready), 1 + spec["agent"]["replicas"] + len(spec.get("toolboxes", [])))
            return True
        wait(f"the pods of {name}", PATIENCE, lambda: are_ready(self.pod_history.latest) and are_ready(self.pods(name)))
        self.await_phase("Running", name)

    def await_running_on(self, node, name="demo"):
        self.await_running(name, lambda pod: pod["spec"]["nodeName"] == node.name)

    def await_deleted(self, name="demo"):
        # The garbage collector, which takes part in an orphaning deletion, learns of a new CRD only every 30 s.
        wait(f"{name} is gone", PATIENCE + 30,
             lambda: name not in self.set_history.latest and not self.api.get(f"{self.sets}/{name}"))

    def await_warning(self, reason):
        return wait(f"a Warning {reason}", PATIENCE, lambda: self.warnings(reason), 0.2)[0]

    def await_condition(self, *parts, name="demo"):
        """The reason and message of one condition of the set have all these parts."""
        def says_so():
            texts = [f"{c['reason']}: {c['message']}"
                     for c in self.set_history.latest.get(name, {}).get("status", {}).get("conditions", [])]
            if not any(all(part in text for part in parts) for text in texts):
                raise Mismatch(f"conditions {texts}")
            return True
        wait(f"a condition of {name} has {parts}", PATIENCE, says_so, 0.2)

    def await_loss(self, pod_name, cause):
        """The status, a Warning and the metric all report it. Returns the entry of the status."""
        loss = wait(f"status.stateLosses has {pod_name}", PATIENCE, lambda: self.losses().get(pod_name), 0.2)
        expect("cause and VM of the loss", (loss["cause"], loss["vmName"]), (cause, self.vm_name(pod_name)))
        wait("a Warning names the VM", PATIENCE, lambda: any(loss["vmName"] in w for w in self.warnings("GuestStateLost")), 0.2)
        counted = f'cocoon_operator_guest_state_lost_total{{cause="{cause}"}} '
        wait("the loss is counted", PATIENCE, lambda: any(
            line.startswith(counted) and float(line.split()[1]) > 0 for line in self.cluster.metrics(None).splitlines()))
        return loss

    def expect_kept(self, guests):
        """guests: {pod name: boot id} from before."""
        expect("boot ids", self.boot_ids(), guests)
        expect("status.stateLosses", self.losses(), {})
        expect("Warnings of a loss", self.warnings("GuestStateLost") + self.warnings("GuestMemoryLost"), [])

    def describe(self):
        """What a person would look at after a failure."""
        lines = []
        for words in (["get", "cocoonsets,pods", "-o", "wide"], ["get", "cocoonsets", "-o", "jsonpath={.items[*].status}"],
                      ["get", "cocoonsnapshots", "-o", "custom-columns=NAME:.metadata.name,CONDITIONS:.status.conditions"],
                      ["get", "events", "--sort-by=.lastTimestamp"]):
            with contextlib.suppress(Mismatch):
                lines.append(self.kubectl(*words))
        return "\n".join(lines + [f"--- {node.vk.log}\n{node.vk.log_tail(8)}" for node in self.nodes])


def run_case(results, cluster, function):
    case = Case(cluster, function.__name__)

    def run():
        with case:
            function(case)
        case.api.must("DELETE", case.sets)  # its guests would take processor time from the other cases
    results.run(run, name=function.__name__, describe=case.describe)
    if function.__name__ not in results.passed:
        with contextlib.suppress(Exception):
            case.api.must("DELETE", case.sets)  # or the cases that need an empty cluster would fail too


@dataclasses.dataclass
class Suite:
    """Functions of a Case. Those in `alone` follow the others one by one, and may restart the operator."""
    side_by_side: Sequence
    alone: Sequence = ()
    prepare: Callable = lambda cluster: None  # before the servers start
    cluster_class: type = SharedCluster
    on_request: Sequence = ()  # those of `side_by_side` and `alone` that run only if the command line names them


def run_suite(*fields, **named_fields):
    return run_suites(Suite(*fields, **named_fields))


def run_suites(*suites):
    """Runs them in turn on one control plane, in the network namespace of enter_namespace(), and returns the exit status.
    Words on the command line choose cases."""
    functions = [function for suite in suites for function in [*suite.side_by_side, *suite.alone]]
    if len({function.__name__ for function in functions}) < len(functions) or len({suite.cluster_class for suite in suites}) > 1:
        sys.exit("cases on one control plane need different names and the same class of cluster")
    on_request = [function for suite in suites for function in suite.on_request]
    chosen = choose([function for function in functions if function not in on_request], on_request)
    cluster, results, is_complete = suites[0].cluster_class(tempfile.mkdtemp(prefix="cocoon-cases-")), Results(), False

    def run(function):
        if function in chosen:
            run_case(results, cluster, function)
    try:
        for prepare in dict.fromkeys(suite.prepare for suite in suites):
            prepare(cluster)
        cluster.start_servers()
        for suite in suites:
            if cluster.operator:
                cluster.clear()
            cluster.start_daemons()
            with concurrent.futures.ThreadPoolExecutor(CASES_AT_ONCE) as pool:
                list(pool.map(run, suite.side_by_side))
            for function in suite.alone:
                run(function)
        is_complete = True
    finally:
        statuses = cluster.stop(remove=is_complete and not results.failed)
    if results.failed:
        print(f"logs: {cluster.dir}")
    results.check_exits(statuses)
    return results.finish()
