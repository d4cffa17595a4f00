"""A cluster with the chart's roles and admission policies, and users who have only the role `edit` in one namespace.

    run_suite([...], cluster_class=TenantCluster)
    user = User(case.cluster, case.namespace)
    user.api.call("PATCH", ...), user.kubectl("exec", ...)
"""
import copy
import functools
import re
import subprocess
import threading

from cases import PATIENCE, SharedCluster
from cluster import REPO, Mismatch, wait

SYSTEM, NODES = "cocoon-system", "cocoon-node"
OPERATOR, AGENT = f"system:serviceaccount:{SYSTEM}:cocoon-operator", f"system:serviceaccount:{NODES}:vk-cocoon"


@functools.cache
def helm_program():
    return subprocess.run([REPO / "hack/kube", "helm"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def render(templates, *settings):
    """The chart's templates whose names match these patterns, as YAML. Settings are those of `helm --set`."""
    return subprocess.run(
        [helm_program(), "template", "cocoon", REPO / "charts/cocoon", "-n", SYSTEM, "--set=registry.url=none",
         *(f"--set={setting}" for setting in settings), *(f"--show-only=templates/{name}.yaml" for name in templates)],
        check=True, stdout=subprocess.PIPE, text=True).stdout


def install_roles(cluster):
    """The daemons' accounts, and the chart's additions to `edit` and `view`."""
    cluster.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": SYSTEM}})
    cluster.apply(render(["operator-rbac", "node-rbac"]))


def install_policies(cluster, *settings):
    """Returns when they are in force. The server loads policies in order, so one that is created last shows that."""
    cluster.apply(render(["admission-*"], *settings))
    base, metadata = "/apis/admissionregistration.k8s.io/v1", {"name": "last"}
    cluster.api.must("POST", f"{base}/validatingadmissionpolicies", {"metadata": metadata, "spec": {
        "matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                                                "resources": ["configmaps"], "resourceNames": ["last"]}]},
        "validations": [{"expression": "false", "reason": "Forbidden"}]}})
    cluster.api.must("POST", f"{base}/validatingadmissionpolicybindings",
                     {"metadata": metadata, "spec": {"policyName": "last", "validationActions": ["Deny"]}})
    wait("the policies are in force", PATIENCE, lambda: cluster.api.call(
        "POST", "/api/v1/namespaces/default/configmaps?dryRun=All", {"metadata": metadata})[0] == 403)


class Account:
    """Requests with a token of an existing service account. `pod`: the name of a pod to bind the token to."""

    def __init__(self, cluster, namespace, name, pod=None):
        self.cluster, self.namespace = cluster, namespace
        spec = {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": pod}} if pod else {}
        token = cluster.api.must("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token",
                                 {"spec": {**spec, "expirationSeconds": 24 * 3600}})["status"]["token"]
        self.api = copy.copy(cluster.api)
        self.api.token, self.api.kept = token, threading.local()
        self.kubeconfig = cluster.dir / f"{namespace}.{pod or name}.kubeconfig"
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(re.sub(r'token: ".*?"', f'token: "{token}"', cluster.kubeconfig.read_text()))

    def kubectl(self, *words, **options):
        return self.cluster.kubectl(f"--kubeconfig={self.kubeconfig}", "-n", self.namespace, *words, **options)


class User(Account):
    """Has a role, by default `edit`, in an existing namespace, and no other. Needs install_roles."""

    def __init__(self, cluster, namespace, name="user", role="edit"):
        cluster.api.must("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts", {"metadata": {"name": name}})
        cluster.api.must("POST", f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/rolebindings", {
            "metadata": {"name": name}, "roleRef": {"kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": namespace}]})
        super().__init__(cluster, namespace, name)
        wait(f"the role `{role}` includes CocoonSets", PATIENCE,
             lambda: self.api.must("GET", f"/apis/cocoonset.cocoonstack.io/v1/namespaces/{namespace}/cocoonsets"))


def account_with_rules(case, name, *rules, is_cluster_wide=False):
    """Has these RBAC rules in the case's namespace. It may also list LimitRanges, which shows that they are in force."""
    rbac = "/apis/rbac.authorization.k8s.io/v1"
    metadata = {"name": f"{case.namespace}-{name}"}
    case.api.must("POST", f"{case.core}/serviceaccounts", {"metadata": {"name": name}})
    case.api.must("POST", f"{rbac}/clusterroles", {
        "metadata": metadata, "rules": [*rules, {"apiGroups": [""], "resources": ["limitranges"], "verbs": ["list"]}]})
    case.api.must("POST", f"{rbac}/clusterrolebindings" if is_cluster_wide else f"{rbac}/namespaces/{case.namespace}/rolebindings", {
        "metadata": metadata, "roleRef": {"kind": "ClusterRole", **metadata},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": case.namespace}]})
    account = Account(case.cluster, case.namespace, name)
    wait(f"the role of {name}", PATIENCE, lambda: account.api.must("GET", f"{case.core}/limitranges"))
    return account


def attempt(account, method, path, body=None):
    """A dry run, which passes through admission. A patch is a merge patch, or a JSON patch if it is a list."""
    form = "json" if method != "PATCH" else "json-patch+json" if isinstance(body, list) else "merge-patch+json"
    return account.api.call(method, path + "?dryRun=All", body, "application/" + form)


def allowed(response):
    status, body = response
    if status >= 300:
        raise Mismatch(f"the request was refused: {status} {body['message']}")


def refusal(response):
    """The message with which a policy refused a request. `response` is the result of Api.call."""
    status, body = response
    if status != 403 or " denied request: " not in body["message"]:
        raise Mismatch(f"no policy refused the request: {status} {body.get('message', '')}")
    return body["message"].split(" denied request: ", 1)[1]


class TenantCluster(SharedCluster):
    """The daemons use the chart's accounts. With has_policies = False the admission policies are not installed."""
    has_policies = True
    settings = ()

    def start_servers(self):
        super().start_servers()
        install_roles(self)
        if self.has_policies:
            install_policies(self, *self.settings)
        self.agent, self.as_operator = Account(self, NODES, "vk-cocoon"), Account(self, SYSTEM, "cocoon-operator")

    def daemon_kubeconfig(self, daemon):
        return str((self.agent if daemon == "vk-cocoon" else self.as_operator).kubeconfig)
