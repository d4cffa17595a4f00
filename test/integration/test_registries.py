#!/usr/bin/env python3
"""Hibernate, wake and delete against imitations of hosted registries, with the real daemons and one real control plane. A new
set with the name of a deleted one must never resume its memory, which the guest's boot id shows. The daemons are not
restarted between registries, so they also have to pick up a changed Docker configuration. Arguments select registries,
and STORIES the classes below. Daemons remember a token server, so ecr cannot directly follow a registry that has one."""
import json
import os
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import Api
from bench import previous_release
from case_runner import Results, choose
from cluster import IMAGE, Cluster, Mismatch, enter_namespace, wait
from imitated_registries import Distribution3, DockerHub, Ecr, Front, Ghcr, Harbor, Quay, SmallUploads, WithoutRanges
from scenario import expect

PATIENCE = int(os.environ.get("PATIENCE", "60"))
SETS = "/apis/cocoonset.cocoonstack.io/v1/namespaces/default/cocoonsets"
SNAPSHOTS = SETS.replace("cocoonsets", "cocoonsnapshots")
PODS = "/api/v1/namespaces/default/pods"
REGISTRIES = {"harbor": Harbor, "quay": Quay, "ghcr": Ghcr, "hub": DockerHub, "distribution3": Distribution3, "ecr": Ecr}
PROXIES = {"no-ranges": WithoutRanges, "small-uploads": SmallUploads}
NODE_ADDRESS = "10.88.1.1"  # the first node's bridge
TOMBSTONE = "application/vnd.cocoonstack.tombstone.v1+json"


class Story:
    """Two sets on one registry: one is deleted after a wake, the other while it is hibernated."""

    def __init__(self, cluster, front, name):
        self.cluster, self.front = cluster, front
        self.api = Api(cluster.dir / "kube")
        self.registry = (REGISTRIES | PROXIES)[name](front)
        if isinstance(self.registry, Ecr):
            self.registry.blob_mounting = True
        self.woken, self.hibernated = self.sets = f"{name}-woken", f"{name}-hibernated"
        self.vms = {}

    def wait_phase(self, name, phase):
        def reached():
            found = self.api.must("GET", f"{SETS}/{name}")
            status = found.get("status", {})
            return status.get("phase") == phase and status.get("observedGeneration") == found["metadata"]["generation"]
        wait(f"CocoonSet {name} is {phase}", PATIENCE, reached)

    def boot_id(self, name):
        self.wait_phase(name, "Running")
        self.vms[name] = self.api.must("GET", f"{PODS}/{name}-0")["metadata"]["annotations"]["vm.cocoonstack.io/name"]
        return wait(f"{name} tells its boot id", PATIENCE, lambda: self.cluster.nodes[0].boot_id(self.vms[name]))

    def post_set(self, name, **spec):
        self.api.must("POST", SETS, {
            "apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": name},
            "spec": {**spec, "snapshotPolicy": "never", "agent": {
                "replicas": 0, "image": IMAGE, "mode": "run", "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}}})

    def create(self):
        for name in self.sets:
            self.post_set(name)
        return {name: self.boot_id(name) for name in self.sets}

    def suspend(self):
        """Returns the digests of the snapshots."""
        for name in self.sets:
            self.api.merge(f"{SETS}/{name}", {"spec": {"suspend": True}})
        for name in self.sets:
            self.wait_phase(name, "Suspended")
        return {name: self.cluster.manifest(self.vms[name], "hibernate")[1] for name in self.sets}

    def delete(self):
        for name in self.sets:
            self.api.must("DELETE", f"{SETS}/{name}")
        wait("the sets are gone", PATIENCE, lambda: not self.api.must("GET", SETS)["items"])

    def stored(self, name, reference):
        """The artifact type in the registry behind the imitation; None when it has no such manifest."""
        reply = self.front.call("GET", f"/v2/cocoon/{self.vms[name]}/manifests/{reference}")
        if reply.status not in (200, 404):
            raise Mismatch(f"GET {reference} of {name}: status {reply.status}")
        return json.loads(reply.body)["artifactType"] if reply.status == 200 else None

    def tag_is_deleted(self, name):
        return self.stored(name, "hibernate") == (TOMBSTONE if self.registry.keeps_tombstone else None)

    def check_storage(self, digests):
        log = pathlib.Path(self.cluster.operator.log).read_text(errors="replace").splitlines()
        for name in self.sets:
            expect(f"the tag of {name} is deleted", self.tag_is_deleted(name), True)
            expect(f"the manifest of {name} is deleted", self.stored(name, digests[name]) is None, self.registry.frees_storage)
            warnings = [line for line in log if "storage was not freed" in line and digests[name] in line]
            expect(f"warnings about the storage of {name}", len(warnings),
                   0 if self.registry.frees_storage or self.registry.hides_untagged else 1)

    def log_in(self):
        config = self.cluster.dir / "docker/config.json"
        config.with_suffix(".new").write_text(json.dumps(self.registry.docker_config()))
        config.with_suffix(".new").replace(config)
        self.front.registry = self.registry

    def run(self):
        self.log_in()
        first = self.create()
        digests = self.suspend()
        if isinstance(self.registry, Ecr):
            self.registry.expire_logins()
        self.api.merge(f"{SETS}/{self.woken}", {"spec": {"suspend": False}})
        expect("boot id after the wake", self.boot_id(self.woken), first[self.woken])
        wait("the tag of the woken set is deleted", PATIENCE, lambda: self.tag_is_deleted(self.woken))
        self.delete()
        self.check_storage(digests)
        if isinstance(self.registry, Ecr):
            expect("blobs came from the object store", self.registry.downloads > 0, True)

        self.front.requests.clear()
        second = self.create()
        expect("new sets with the old memory", [name for name in self.sets if second[name] == first[name]], [])
        self.delete()
        expect("DELETE requests without a snapshot", [r for r in self.front.requests if r[0] == "DELETE"], [])


class IncrementalStory(Story):
    """A main and its fork share a base by blob mounts, resume from the registry, and leave no base behind."""

    def __init__(self, cluster, front, name):
        super().__init__(cluster, front, name)
        self.sets = [f"{name}-forked"]

    def run(self):
        [name], node = self.sets, self.cluster.nodes[0]
        self.log_in()
        first = self.create()
        self.api.merge(f"{SETS}/{name}", {"spec": {"agent": {"replicas": 1}}})
        self.wait_phase(name, "Running")
        self.front.requests.clear()
        self.suspend()
        expect("artifact type", self.stored(name, "hibernate"), "application/vnd.cocoonstack.snapshot.v3+json")
        expect("responses to blob mounts", {status for _, path, status in self.front.requests if "mount=" in path}, {201})
        expect("a mounted base was left out", "base cannot be used" in node.vk.log.read_text(), False)
        for snapshot in node.snapshots():
            node.cocoon("snapshot", "rm", snapshot)
        self.api.merge(f"{SETS}/{name}", {"spec": {"suspend": False}})
        expect("boot id after the wake", self.boot_id(name), first[name])
        self.delete()
        expect("what the tags hold", {self.stored(name, tag) for tag in ("hibernate", "base", "base-for-forks")},
               {TOMBSTONE if self.registry.keeps_tombstone else None})


class OneSetStory(Story):
    suffix = ""

    def __init__(self, cluster, front, name):
        super().__init__(cluster, front, name)
        self.name, self.node = f"{name}-{self.suffix}", cluster.nodes[0]
        self.sets = [self.name]

    def take(self, snapshot):
        """Returns its status."""
        path = f"{SNAPSHOTS}/{snapshot}"
        self.api.must("POST", SNAPSHOTS, {"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSnapshot",
                                          "metadata": {"name": snapshot}, "spec": {"source": {"kind": "CocoonSet", "name": self.name}}})
        wait(f"{snapshot} is ready", PATIENCE, lambda: self.api.must("GET", path).get("status", {}).get("readyToUse"))
        return self.api.must("GET", path)["status"]

    def delete_snapshot(self, snapshot):
        path = f"{SNAPSHOTS}/{snapshot}"
        self.api.must("DELETE", path)
        wait(f"{snapshot} is gone", PATIENCE, lambda: not self.api.get(path))

    def memory(self):
        return self.node.root / "run/cloudhypervisor" / self.node.vms()[self.vms[self.name]]["id"] / "memory-ranges"


class ForkStory(OneSetStory):
    """The operator mounts each blob of a fork once, and checks it once after the manifest."""
    suffix = "source"

    def run(self):
        self.log_in()
        first, fork = self.create()[self.name], f"{self.name}-fork"
        manifest, _ = self.cluster.manifest(self.vms[self.name], self.take(self.name)["tag"])
        self.front.operator_requests.clear()
        self.sets.append(fork)
        self.post_set(fork, fromSnapshot=self.name)
        expect("boot id of the fork", self.boot_id(fork), first)
        target = f"/v2/cocoon/{self.vms[fork]}/"
        tag = ("PUT", f"{target}manifests/hibernate")
        requests = list(self.front.operator_requests)
        first_put = requests.index(tag)  # a tombstone may follow
        for blob in (*manifest["layers"], manifest["config"]):
            seen = [(method, path) for number, (method, path) in enumerate(requests)
                    if number == first_put or (path.startswith("/v2/") and blob["digest"] in path)]
            if blob is manifest["config"]:  # the guest's size is read from the source's
                seen = [(method, path) for method, path in seen if path.startswith(target)]
            check = ("GET", "HEAD") if isinstance(self.registry, WithoutRanges) else ("GET",)
            expect("the operator's requests for a blob", [(method, path.partition("?")[0]) for method, path in seen],
                   [("POST", f"{target}blobs/uploads/"), tag, *((method, f"{target}blobs/{blob['digest']}") for method in check)])
        self.delete_snapshot(self.name)
        self.delete()


class NewAccountStory(OneSetStory):
    """ECR without blob mounts, and with its quota of repositories used up."""
    suffix = "account"

    def run(self):
        self.registry.blob_mounting, self.registry.quota = False, 2
        self.registry.repositories = {"cocoon/deleted-1": set(), "cocoon/deleted-2": set()}
        self.log_in()
        first, fork = self.create()[self.name], f"{self.name}-fork"
        self.api.merge(f"{SETS}/{self.name}", {"spec": {"suspend": True}})
        wait("an event has the registry's refusal", PATIENCE, lambda: any(
            "LIMIT_EXCEEDED" in event["message"] for event in self.api.must("GET", PODS.replace("pods", "events"))["items"]))
        self.registry.delete_empty_repositories()
        self.suspend()
        self.take(self.name)
        self.sets.append(fork)
        self.post_set(fork, fromSnapshot=self.name)
        expect("boot id of the fork", self.boot_id(fork), first)
        expect("the operator copied the blobs", any(
            method == "PATCH" and self.vms[fork] in path for method, path in self.front.operator_requests), True)
        self.delete_snapshot(self.name)
        self.delete()


class PacksStory(OneSetStory):
    """Packs grow to 64 MiB unless the registry refuses that, and the last release resumes the guest from them."""
    suffix = "packs"

    def restart_node(self, build, registry):
        expect("exit status of vk-cocoon", self.node.vk.stop(), 0)
        self.node.vk.argv[0] = str(build / "vk-cocoon")
        self.node.vk.env["OCI_REGISTRY"] = registry
        self.node.vk.start()

    def run(self):
        self.log_in()
        first, data = self.create()[self.name], os.urandom(136 << 20)
        with self.memory().open("ab") as memory:
            memory.write(data)
        self.suspend()
        packs = self.cluster.manifest(self.vms[self.name], "hibernate")[0]["layers"][2::2]
        expect("MiB of the full packs", [pack["size"] >> 20 for pack in packs[:-1]],
               [16] * 8 if isinstance(self.registry, SmallUploads) else [16, 16, 16, 16, 64])
        for snapshot in self.node.snapshots():
            self.node.cocoon("snapshot", "rm", snapshot)
        self.restart_node(previous_release("0.8.0"), self.cluster.registry_setting)
        self.api.merge(f"{SETS}/{self.name}", {"spec": {"suspend": False}})
        expect("boot id and data after the wake", (self.boot_id(self.name), self.memory().read_bytes().endswith(data)), (first, True))
        self.delete()
        self.restart_node(self.cluster.build, self.cluster.registry_setting)


class LimitsStory(OneSetStory):
    """What depends on time, history and size, on ECR and with chunks of 1 MiB."""
    suffix = "limits"

    def delay_next_upload(self):
        """Returns a list that gets the time at which it began."""
        begun = []

        def handle(request):
            if request.command == "PATCH" and not begun:
                begun.append(time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()))
                time.sleep(1.1)  # times have whole seconds
            return Ecr.handle(self.registry, request)
        self.registry.handle = handle
        return begun

    def expect_saved_before(self, snapshot, upload):
        created = self.take(snapshot)["creationTime"]
        self.delete_snapshot(snapshot)
        expect(f"creationTime {created} is not after the upload began at {upload[0]}", created <= upload[0], True)

    def run(self):
        self.log_in()
        first = self.create()
        self.expect_saved_before("running", self.delay_next_upload())
        with self.memory().open("ab") as memory:
            memory.writelines([b"\1" * (1 << 20)] * 501)
        size, upload = self.memory().stat().st_size, self.delay_next_upload()
        self.suspend()
        self.expect_saved_before("suspended", upload)
        for snapshot in self.node.snapshots():
            self.node.cocoon("snapshot", "rm", snapshot)
        self.front.operator_requests.clear()  # the node's cache reads the tags of its captures every 20 s
        self.api.merge(f"{SETS}/{self.name}", {"spec": {"suspend": False}})
        expect("boot id and size after the wake", (self.boot_id(self.name), self.memory().stat().st_size), (first[self.name], size))
        self.delete()
        expect("tombstones of snapshots that were read", len({path for _, path in self.front.operator_requests if "/manifests/snapshot-" in path}), 1)


def configure(cluster, front):
    """Points the daemons at the imitation. They log in to ECR whenever the Docker configuration has no entry."""
    (cluster.dir / "docker").mkdir()
    (cluster.dir / "docker/config.json").write_text(json.dumps(front.registry.docker_config()))
    (cluster.dir / "web-token").write_text(Ecr.WEB_TOKEN)
    cluster.oci_registry = f"{front.host}/cocoon"
    cluster.env = {name: value for name, value in cluster.env.items() if not name.startswith(("AWS_", "DOCKER_"))}
    cluster.env.update(
        DOCKER_CONFIG=str(cluster.dir / "docker"), OCI_ALLOW_PRIVATE_REDIRECTS="true", OCI_ECR_REGION=Ecr.REGION,
        AWS_ROLE_ARN=Ecr.ROLE, AWS_WEB_IDENTITY_TOKEN_FILE=str(cluster.dir / "web-token"),
        AWS_ENDPOINT_URL_STS=f"http://{front.host}/sts", AWS_ENDPOINT_URL_ECR=f"http://{front.host}/ecr")


class FrontedCluster(Cluster):
    @property
    def registry_setting(self):
        """The imitated object store has plain HTTP outside loopback, which only this scheme allows."""
        return f"http://{self.oci_registry}"


def main():
    chosen, results = choose(REGISTRIES | PROXIES), Results()
    previous_release("0.8.0")  # its build may need the machine's network
    enter_namespace()
    cluster = FrontedCluster(tempfile.mkdtemp(prefix="cocoon-registries-"), os.environ.get("VARIANT") or "release")
    try:
        cluster.start_servers()
        front = Front(cluster, NODE_ADDRESS)
        configure(cluster, front)
        cluster.start_daemons()
        for story, chunk_mib, names in (
                (Story, "0", REGISTRIES), (IncrementalStory, "0", REGISTRIES),
                (ForkStory, "0", [*REGISTRIES, "no-ranges"]), (PacksStory, "0", ["ecr", "small-uploads"]),
                (LimitsStory, "1", ["ecr"]), (NewAccountStory, "0", ["ecr"])):
            if story.__name__ not in os.environ.get("STORIES", story.__name__).split():
                continue
            node = cluster.nodes[0]
            expect("exit status of vk-cocoon", node.vk.stop(), 0)
            node.vk.env.update(SNAPSHOT_CACHE_MIB="0", SNAPSHOT_CHUNK_SIZE_MIB=chunk_mib)
            node.vk.start()
            for name in filter(chosen.__contains__, names):
                if not results.failed:  # a failed story leaves its sets behind
                    results.run(story(cluster, front, name).run, name=f"{name} {story.__name__}",
                                describe=cluster.logs_tail)
    except Mismatch as problem:
        results.fail("set-up", f"{problem}\n{cluster.logs_tail()}")
    finally:
        statuses = cluster.stop(remove=not results.failed)
    if results.failed:
        print(f"logs: {cluster.dir}")
    results.check_exits(statuses)
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
