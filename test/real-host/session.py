"""What the stages work with: a running cluster and host, which another process may have started."""
import contextlib
import subprocess
import time

from cluster import Cluster, Mismatch, wait
from guest_images import Images
from node_agent import NodeAgent
from scenario import expect
from vm_host import PATIENCE, Host

SET = "demo"
MAIN = "demo-0"
GUEST_MIB = 512
BEGUN = time.monotonic()


def say(text: str) -> None:
    print(f"[{time.monotonic() - BEGUN:5.0f} s] {text}", flush=True)


class Session:
    def __init__(self, state: dict, variant: str):
        self.cluster = Cluster(state["dir"], variant, nodes=0)
        self.cluster.env.update(state["env"])
        self.cluster.oci_registry = state["registry"]
        self.cluster.registry_url = "http://" + state["registry"].split("/")[0]
        self.kind, self.registry_pid = state["kind"], state["registry_pid"]
        self.images = Images(self.cluster.dir, state["registry"])
        self.host = Host(self.cluster.dir)
        self.agent = NodeAgent(self.host, self.cluster.registry_setting)
        self.not_shown = []

    def guest_spec(self, kind: str) -> dict:
        return {"mode": "run", "image": self.images.name(kind), "guestAgentTimeoutSeconds": PATIENCE,
                "resources": {"limits": {"cpu": "1", "memory": f"{GUEST_MIB}Mi"}}}

    def try_kubectl(self, *words: str, data: str = "") -> subprocess.CompletedProcess:
        return subprocess.run(["kubectl", *words], env=self.cluster.env, input=data, text=True, capture_output=True,
                              timeout=3 * PATIENCE, check=False)

    def kubectl(self, *words: str) -> str:
        done = self.try_kubectl(*words)
        if done.returncode:
            raise Mismatch(f"kubectl {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout.strip()

    def plugin(self, *words: str) -> None:
        self.kubectl("cocoon", *words, "--wait", f"--timeout={2 * PATIENCE}s")

    def in_guest(self, pod: str, script: str) -> str:
        """Never retried: a Ready pod must accept the first command."""
        return self.kubectl("exec", pod, "--", "sh", "-ec", script)

    def wait_until_ready(self, pod: str) -> None:
        wait(f"pod {pod} exists", PATIENCE, lambda: pod in self.cluster.pods(), 2)
        self.kubectl("wait", "--for=condition=Ready", f"pod/{pod}", f"--timeout={2 * PATIENCE}s")

    def wait_until_suspended(self) -> None:
        self.kubectl("wait", "--for=jsonpath={.status.phase}=Suspended", f"cocoonset/{SET}", f"--timeout={2 * PATIENCE}s")
        expect("VMs of a suspended set", self.host.vms(), [])

    def suspend(self) -> None:
        self.plugin("suspend", SET)
        self.wait_until_suspended()

    def edit(self, **spec) -> None:
        self.cluster.patch("cocoonset", SET, {"spec": spec})

    def vm_name(self, pod: str) -> str:
        return self.cluster.get("pod", pod)["metadata"]["annotations"]["vm.cocoonstack.io/name"]

    def event_reasons(self, name: str) -> set[str]:
        return {e["reason"] for e in self.cluster.get("events", f"--field-selector=involvedObject.name={name}")["items"]}

    def save_logs(self) -> None:
        with contextlib.suppress(Mismatch, subprocess.SubprocessError):
            (self.cluster.dir / "objects.log").write_text(self.kubectl("describe", "nodes,cocoonsets,pods"))
            (self.cluster.dir / "vk-cocoon.log").write_text(self.host.run("journalctl -u vk-cocoon -o cat"))
