#!/usr/bin/env python3
"""Registries that strangers can read, and registries without TLS. On real servers, behind a proxy that imitates their logins.
Words on the command line choose cases."""
import json
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, VM, cocoonset, expect, expect_in, run_suite
from claims import await_claim, await_pool, claims_of, cocoonclaim, cocoonpool, fill_pool
from cluster import IMAGE, Mismatch, enter_namespace, wait
from cocoon_sandbox import ConditionError, claim, create
from imitated_registries import Anonymous, DockerHub, Front, Harbor, PublicByDefault, Quay, Registry, Reply
from kubernetes.config import new_client_from_config
from tenants import TenantCluster, User, attempt
from test_deleted_sets import delete, plugin

OPEN, REMEDY = "serves snapshots without a login", "registry.open=true"
PRIVATE_ADDRESS = "10.77.0.1"


class GatedCluster(TenantCluster):
    def start_servers(self):
        super().start_servers()
        subprocess.run(["ip", "address", "add", PRIVATE_ADDRESS, "dev", "lo"], check=True)
        self.front = Front(self, None)
        self.oci_registry = f"{self.front.host}/cocoon"
        self.private_host = f"{PRIVATE_ADDRESS}:{self.front.server_port}"
        self.env.update(OCI_REGISTRY_OPEN="false", DOCKER_CONFIG=str(self.dir))
        login = {"username": "robot", "password": "secret"}
        (self.dir / "config.json").write_text(json.dumps({"auths": dict.fromkeys((self.front.host, self.private_host), login)}))
        self.imitate(Registry)

    def imitate(self, kind):
        registry = kind(self.front)
        registry.password = "secret"
        self.front.registry = registry
        return registry


def doctor(case, registry, **environment):
    done = subprocess.run([case.cluster.build / "kubectl-cocoon", "doctor", "--skip=crds,operator,nodes,cli,kubelet", f"--registry={registry}"],
                          env=case.cluster.env | environment, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout


def restart_operator(case):
    with case.cluster.operator_stopped():
        pass


def expect_refused(start):
    try:
        start()
    except ConditionError as error:
        expect("the client's reason", error.reason, "RegistryOpen")
        expect_in("the client's error", REMEDY, str(error))
    else:
        raise Mismatch("the client has got a sandbox")


def no_login(case):
    case.add_node()
    user = User(case.cluster, case.namespace)
    gone = case.start(cocoonset("gone", snapshotPolicy="always"))
    delete(case, "gone")
    guests = case.start(cocoonset(hibernatePolicy="release"))
    fill_pool(case, cocoonpool(case))
    case.cluster.imitate(Anonymous)
    with case.cluster.operator_stopped():
        case.apply(cocoonset("new"))
    case.await_condition("RegistryOpen", OPEN, REMEDY, name="new")
    await_pool(case, "RegistryOpen", 1)
    case.api.must("POST", claims_of(case), cocoonclaim("waits"))
    await_claim(case, "waits", "RegistryOpen", REMEDY)

    access = {"namespace": case.namespace, "api_client": new_client_from_config(str(user.kubeconfig)), "timeout": PATIENCE}
    expect_refused(lambda: create(IMAGE, spec={"nodePool": case.pool}, **access))
    expect_refused(lambda: claim("pool", **access))
    for words in (("claim", "pool"), ("wake", "new"), ("fork", "demo", "copy")):
        print(said := plugin(user, *words, status=1), end="")
        expect_in(f"the plugin's {words[0]}", REMEDY, said)
    forged = {"status": {"guests": [{"podName": "new-0"}]}}
    expect("a user's claim that the set has had a guest", attempt(user, "PATCH", f"{case.sets}/new/status", forged)[0], 403)

    plugin(user, "suspend", "demo")
    plugin(user, "wake", "demo")
    plugin(user, "restore", "gone", "latest")
    expect("the guests that have resumed", {pod: case.boot_ids()[pod] for pod in guests | gone}, guests | gone)
    expect("pods that were ever created for the new sets", case.pod_history.versions("new-0") + case.pod_history.versions("copy-0"), [])

    case.cluster.imitate(Registry)
    for name in ("new", "copy"):
        case.await_running(name)
    await_claim(case, "waits")
    case.api.must("DELETE", claims_of(case))


def accepted(case):
    case.add_node()
    case.cluster.imitate(Anonymous)
    with case.cluster.operator_with(OCI_REGISTRY_OPEN="true"):
        case.start(cocoonset())
    with case.cluster.operator_with(REQUIRE_ENCRYPTION="true"):
        case.apply(cocoonset("encrypted"))
        case.await_condition("RegistryOpen", REMEDY, name="encrypted")  # images are never encrypted
        expect("its pods", case.pods("encrypted"), {})
    for setting, status in (("OCI_REGISTRY_OPEN", 0), ("REQUIRE_ENCRYPTION", 1)):
        expect(f"doctor with {setting}", doctor(case, case.cluster.oci_registry, **{setting: "true"})[0], status)


class FailsForStrangers(Registry):
    def refusal(self, request, repository, action):
        return Reply(501) if repository and not self.is_login(request) else super().refusal(request, repository, action)


class LoginPage(Registry):
    def refusal(self, request, repository, action):
        return Reply(200, b"<html>Log in</html>") if repository and not self.is_login(request) else super().refusal(request, repository, action)


def kinds_of_access(case):
    """Each has a path of its own, so the probe meets a repository that does not exist yet."""
    for kind in (Registry, Harbor, Quay, DockerHub, LoginPage, FailsForStrangers, Anonymous, PublicByDefault):
        case.cluster.imitate(kind)
        status, report = doctor(case, f"{case.cluster.front.host}/{kind.__name__.lower()}")
        is_open = kind in (Anonymous, PublicByDefault)
        expect(f"doctor about {kind.__name__}: {report}", (status, OPEN in report, "periodic copies are stopped" in report),
               (int(is_open), is_open, is_open))
    case.add_node()
    case.cluster.imitate(FailsForStrangers)
    restart_operator(case)
    case.start(cocoonset())


def copies_stop(case):
    case.cluster.imitate(Registry)
    restart_operator(case)
    registry = case.cluster.imitate(PublicByDefault)
    case.add_node(COCOON_SIM_PROFILE="cocoon-qemu", VK_COPY_INTERVAL_SECONDS="2")
    with case.cluster.operator_with(OCI_REGISTRY_OPEN="true"):
        case.start(cocoonset())
        wait("the pod names the cause", PATIENCE, lambda: OPEN in case.pods()["demo-0"]["metadata"]["annotations"].get(VM + "copy-overdue", ""))
        expect("the guest's tags", case.cluster.tags().get(case.vm_name(), []), [])
        registry.is_closed = True
        wait("a copy", PATIENCE, lambda: case.cocoonset()["status"]["agents"][0].get("lastCopyTime"))


def plain_http(case):
    cluster = case.cluster
    cluster.imitate(Registry)
    status, report = doctor(case, f"{cluster.private_host}/plain")
    expect("doctor's status without http://", status, 1)
    expect_in("doctor", f"begin registry.url (OCI_REGISTRY) with http://{cluster.private_host}", report)
    expect("requests in plain HTTP", [path for _, path, _ in cluster.front.requests if path.startswith("/v2/plain/")], [])
    url = f"http://{cluster.private_host}/cocoon"
    expect("doctor's status with http://", doctor(case, url)[0], 0)
    case.add_node(OCI_REGISTRY=url)
    with cluster.operator_with(OCI_REGISTRY=url):
        guests = case.start(cocoonset(hibernatePolicy="release"))
        case.suspend()
        case.edit(suspend=False)
        case.await_running()
        case.expect_kept(guests)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [no_login, accepted, kinds_of_access, copies_stop, plain_http], cluster_class=GatedCluster))
