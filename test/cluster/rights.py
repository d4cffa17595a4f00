"""Accounts with the chart's roles for the daemons of a test, and the requests that the API server has refused them.

The objects have names of their own, so that a test can install the chart beside them."""
import json
import re
import subprocess

NAMESPACE = "cocoon-daemons"
DAEMONS = ("cocoon-operator", "vk-cocoon")
TEMPLATES = ("operator-rbac", "node-rbac", "node-environment-rbac", "egress-ca", "retention-rbac", "host-guard",
             "activator-rbac")
VALUES = f"registry.url=registry.example,node.namespace={NAMESPACE},node.environmentNamespaces={{{NAMESPACE}}}"


def manifests(repo):
    helm = subprocess.check_output([repo / "hack/kube", "helm"], text=True).strip()
    rendered = subprocess.check_output([helm, "template", "cocoon", repo / "charts/cocoon", "-n", NAMESPACE, "--set", VALUES,
                                        *(f"--show-only=templates/{name}.yaml" for name in TEMPLATES)], text=True)
    documents = [f"apiVersion: v1\nkind: Namespace\nmetadata: {{name: {NAMESPACE}}}"]
    for text in re.split(r"^---$", rendered, flags=re.M):
        if "\nkind: ServiceAccount\n" in text:
            documents.append(text)
        elif re.search(r"^kind: (Cluster)?Role", text, re.M) and "aggregate-to" not in text:
            # These Roles are in namespaces that values choose, and each test has its own.
            text, is_configurable = re.subn(rf'^  namespace: "?{NAMESPACE}"?\n', "", text, flags=re.M)
            text = text.replace("kind: Role", "kind: ClusterRole") if is_configurable else text
            documents.append(re.sub(r"^(  name: |roleRef: .* name: )", r"\1test-", text, flags=re.M))
    return "\n---\n".join(documents)


def audit_flags(directory):
    policy = directory / "daemons-audit-policy.json"
    policy.write_text(json.dumps({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived", "ResponseStarted"],
                                  "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts"]}]}))
    return f"--audit-policy-file={policy} --audit-log-path={directory}/audit.log"


def refusals(directory):
    """"DAEMON VERB PATH" of each request that a role or one of the chart's admission policies did not allow."""
    found = set()
    for log in directory.glob("audit*.log"):
        with log.open(errors="replace") as lines:
            for entry in (json.loads(line) for line in lines if '"code":403' in line and line.endswith("\n")):
                daemon = entry.get("userAgent", "").split("/")[0]
                is_refused = (entry.get("annotations", {}).get("authorization.k8s.io/decision") == "forbid"
                              or "cocoonstack.io' denied request" in entry["responseStatus"].get("message", ""))
                if is_refused and daemon in (*DAEMONS, "cocoon-activator", "cocoon-host"):
                    found.add(f"{daemon} {entry['verb']} {entry['requestURI'].split('?')[0]}")
    return sorted(found)
