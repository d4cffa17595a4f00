"""The server for E2B's SDKs as docs/e2b.md installs it, with TLS, where Pod Security is `restricted`. The Python SDK reaches it
through its Service."""
import functools
import pathlib

import documented
from cluster import wait
from rig.services import CERTIFICATE, E2B_DOMAIN, KEY, ROOTS
from rig.shell import get, run, sh, until
from scenario import expect

from .common import await_condition, await_one_vm, created, helm_upgrade, push_images, set_spec

NAMESPACE, API = "agents", f"https://api.{E2B_DOMAIN}"  # as in docs/e2b.md
ENVD_PORT, WEB_PORT = 49983, 8080


@functools.cache
def sdk_python():
    return run("hack/python-e2b") + "/python"


def download():
    sdk_python()
    run("hack/python-e2b", "image")


def as_documented(text, then=""):
    return sh(documented.block("docs/e2b.md", text) + then)


def status(url, *flags):
    return run("curl", "-s", "--max-time", "20", "-o", "/dev/null", "-w", "%{http_code}", *flags, url)


def replicas():
    return {pod["metadata"]["uid"] for pod in get("pods", "-n", "cocoon-system", "-l", "app.kubernetes.io/name=cocoon-e2b")["items"]}


def await_service(*labels):
    """/etc/hosts stands in for the wildcard DNS record."""
    address = get("service", "cocoon-e2b", "-n", "cocoon-system")["spec"]["clusterIP"]
    names = " ".join(f"{label}.{E2B_DOMAIN}" for label in ("api", *labels))
    pathlib.Path("/etc/hosts").write_text(f"127.0.0.1 localhost\n{address} {names}\n")
    until("the Service", lambda: status(f"{API}/healthz") == "200")


class Sandbox:
    def __init__(self, key):
        self.key = key
        self.id = self.evaluate("Sandbox.create(timeout=3600).sandbox_id")

    def evaluate(self, expression):
        return run("env", f"E2B_DOMAIN={E2B_DOMAIN}", f"E2B_API_KEY={self.key}", f"SSL_CERT_FILE={ROOTS}", sdk_python(), "-c",
                   f"from e2b import Sandbox; print({expression})")

    def sh(self, script):
        await_service(f"{ENVD_PORT}-{self.id}", f"{WEB_PORT}-{self.id}")
        return self.evaluate(f"Sandbox.connect({self.id!r}, timeout=3600).commands.run({script!r}, timeout=0).stdout")

    def expect_usable(self):
        expect("a command", self.sh("echo $((6 * 7))"), "42")


def install_server():
    sh(f"""make e2b-image
           kubectl label namespace cocoon-system pod-security.kubernetes.io/enforce=restricted
           kubectl create secret tls sandboxes-tls -n cocoon-system --cert={CERTIFICATE} --key={KEY}
           kubectl create namespace {NAMESPACE}""")
    push_images()
    helm_upgrade("-f", "build/images/values.yaml", f"--set=e2b.enabled=true,e2b.domain={E2B_DOMAIN},e2b.tlsSecret=sandboxes-tls")
    await_service()


def expect_port_opens(sandbox):
    url = f"https://{WEB_PORT}-{sandbox.id}.{E2B_DOMAIN}/"
    sandbox.sh(f"echo page > /tmp/index.html; httpd -p {WEB_PORT} -h /tmp")
    expect("the status before the namespace allows ports", status(url), "403")
    as_documented("rolebinding")
    until("the guest's page", lambda: run("curl", "-sS", "--max-time", "20", url) == "page")


def expect_upgrades_keep_keys(sandbox):
    old = replicas()
    helm_upgrade("--set=e2b.podAnnotations.restart=now,e2b.replicas=1")
    until("the old replicas end", lambda: not old & replicas())
    sandbox.expect_usable()
    expect("failed hooks", get("events", "-A", "--field-selector=reason=FailedPreStopHook")["items"], [])
    helm_upgrade("--set=e2b.enabled=false")
    until("no replica", lambda: not replicas())
    helm_upgrade("--set=e2b.enabled=true")
    sandbox.expect_usable()


def e2b():
    install_server()
    with created("CocoonPool", "base", {"replicas": 1, "template": {"spec": set_spec()}}, NAMESPACE):
        await_condition("cocoonpool/base", "Ready", "-n", NAMESPACE)
        sandbox = Sandbox(as_documented("create-key", "printenv E2B_API_KEY"))
        sandbox.expect_usable()
        expect_port_opens(sandbox)
        expect_upgrades_keep_keys(sandbox)
        as_documented("revoke-key")
        wait("the key is refused", 20, lambda: status(f"{API}/v2/sandboxes", "-H", f"X-API-Key: {sandbox.key}") == "401", 1)
    run("kubectl", "delete", "namespace", NAMESPACE)
    await_one_vm()
