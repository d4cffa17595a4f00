#!/usr/bin/env python3
"""The image of the server for E2B's SDKs under the chart, with TLS, where Pod Security is `restricted`.
The Python SDK reaches it through its Service, and the guests are simulated."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

from e2e import CHART, PATIENCE, PREFIX, TAG, Walk, run_stages, say, start

sys.path += [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("e2b", "local")]
import documented  # noqa: E402
from harness import DOMAIN, make_certificates, python_of  # noqa: E402

from cases import cocoonset  # noqa: E402
from cluster import REPO, Mismatch, wait  # noqa: E402
from real_guests import kubelet_access  # noqa: E402
from scenario import expect  # noqa: E402

NAMESPACE = "agents"  # as in docs/e2b.md


class Story(Walk):
    stages = ("install", "a_key_and_a_sandbox", "a_port", "an_upgrade_keeps_keys", "off_and_on_keeps_keys", "revoke")

    def __init__(self, machine):
        machine.env["KUBE_APISERVER_FLAGS"] = kubelet_access(machine.dir)
        super().__init__(start(machine))
        self.hosts = machine.dir / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")
        subprocess.run(["mount", "--bind", self.hosts, "/etc/hosts"], check=True)
        self.names = [f"api.{DOMAIN}"]
        self.environment = {"PATH": machine.env["PATH"], "KUBECONFIG": str(machine.kubeconfig), "E2B_DOMAIN": DOMAIN,
                            "SSL_CERT_FILE": str(machine.dir / "ca.crt"), "PYTHONPATH": str(REPO / "python")}

    def run(self, *words):
        address = self.machine.get("service", "cocoon-e2b", "-n", "cocoon-system")["spec"]["clusterIP"]
        self.hosts.write_text(f"127.0.0.1 localhost\n{address} {' '.join(self.names)}\n")
        done = subprocess.run(words, env=self.environment, capture_output=True, text=True, timeout=PATIENCE,
                              cwd=self.machine.dir)
        if done.returncode:
            raise Mismatch(f"{words[0]}: exit {done.returncode}: {done.stderr}")
        return done.stdout.strip()

    def sdk(self, expression):
        return self.run(python_of(), "-c", f"from e2b import Sandbox; print({expression})")

    def as_documented(self, text, then=""):
        program = f'cocoon-sandbox-e2b() {{ {python_of()} -m cocoon_sandbox.integrations.e2b "$@"; }}\n'
        block = documented.block("docs/e2b.md", text).replace("sandboxes.example", DOMAIN)
        return self.run("bash", "-ec", program + block + then)

    def status(self, url, *flags):
        return self.run("curl", "-s", "--max-time", "20", "-o", "/dev/null", "-w", "%{http_code}", *flags, url)

    def upgrade(self, setting):
        self.helm("upgrade", "cocoon", CHART, "-n", "cocoon-system", "--reuse-values", f"--set={setting}", "--wait")

    def await_service(self):
        wait("the Service", PATIENCE, lambda: self.status(f"https://api.{DOMAIN}/healthz") == "200", 1)

    def servers(self):
        return self.machine.get("pods", "-n", "cocoon-system", "-l", "app.kubernetes.io/name=cocoon-e2b")["items"]

    def expect_usable(self):
        self.await_service()
        expect("a command", self.sdk(f"Sandbox.connect({self.sandbox!r}).commands.run('echo $((6 * 7))').stdout"), "42")

    def install(self):
        m, images = self.machine, self.machine.dir / "e2b-image"
        say("  " + subprocess.check_output([REPO / "hack/image", images, "cocoon-e2b"], text=True,
                                           env=dict(os.environ, IMAGE_PREFIX=PREFIX, IMAGE_TAG=TAG)).strip())
        m.import_images(images)
        make_certificates(m.dir)
        self.write_values()
        m.kubectl("create", "namespace", "cocoon-system")
        m.kubectl("label", "namespace", "cocoon-system", "pod-security.kubernetes.io/enforce=restricted")
        m.kubectl("create", "secret", "tls", "tls", "-n", "cocoon-system", f"--cert={m.dir}/server.crt",
                  f"--key={m.dir}/server.key")
        values = {"enabled": True, "domain": DOMAIN, "tlsSecret": "tls",
                  "image": {"repository": f"{PREFIX}/cocoon-e2b", "tag": TAG}}
        self.helm("install", "cocoon", CHART, "-n", "cocoon-system", "-f", self.values,
                  f"--set-json=e2b={json.dumps(values)}", "--wait", "--timeout=240s")
        self.await_service()

    def a_key_and_a_sandbox(self):
        self.machine.kubectl("create", "namespace", NAMESPACE)
        self.machine.apply(cocoonset() | {"kind": "CocoonPool", "metadata": {"name": "base", "namespace": NAMESPACE},
                                          "spec": {"replicas": 1, "template": {"spec": cocoonset()["spec"]}}})
        self.environment["E2B_API_KEY"] = self.as_documented("create-key", "printenv E2B_API_KEY")
        self.sandbox = self.sdk("Sandbox.create(timeout=3600).sandbox_id")
        self.names += [f"{port}-{self.sandbox}.{DOMAIN}" for port in (49983, 8080)]
        self.expect_usable()

    def a_port(self):
        url = f"https://{self.names[-1]}/"
        expect("the status before the namespace allows it", self.status(url), "403")
        self.as_documented("rolebinding")
        wait("the guest's page", PATIENCE, lambda: self.status(url) == "200", 1)

    def an_upgrade_keeps_keys(self):
        old = {pod["metadata"]["uid"] for pod in self.servers()}
        self.upgrade("e2b.podAnnotations.restart=now,e2b.replicas=1")
        wait("the old replicas end", PATIENCE, lambda: not old & {pod["metadata"]["uid"] for pod in self.servers()}, 1)
        self.expect_usable()
        expect("failed hooks", self.machine.get("events", "-A", "--field-selector=reason=FailedPreStopHook")["items"], [])

    def off_and_on_keeps_keys(self):
        self.upgrade("e2b.enabled=false")
        wait("no replica", PATIENCE, lambda: not self.servers(), 1)
        self.upgrade("e2b.enabled=true")
        self.expect_usable()

    def revoke(self):
        self.as_documented("revoke-key")
        request = (f"https://api.{DOMAIN}/v2/sandboxes", "-H", f"X-API-Key: {self.environment['E2B_API_KEY']}")
        wait("the key is refused", 20, lambda: self.status(*request) == "401", 1)


def download():
    python_of()
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([REPO / "hack/e2b-server", f"{folder}/server"], check=True)


if __name__ == "__main__":
    sys.exit(run_stages(Story, download=download))
