"""A real registry that needs a login for every request, and a tenant of another namespace who wants its images."""
import base64
import json
import pathlib
import shutil
import socket
import tempfile

from cases import PATIENCE, SET, VM, cocoonset, expect_in
from cluster import Daemon, free_ports, wait
from oci_layout import run
from tenants import User

LOGIN, BCRYPT_OF_SECRET = "cocoon:secret", "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"


class PrivateRegistry:
    def __init__(self, cluster, stack, address="127.0.0.1"):
        """It ends with the ExitStack."""
        self.dir, port = pathlib.Path(tempfile.mkdtemp(dir=cluster.dir)), free_ports(1)[0]
        self.host = f"{address}:{port}"
        self.auths = {self.host: {"auth": base64.b64encode(LOGIN.encode()).decode()}}
        (self.dir / "config.json").write_text(json.dumps({"auths": self.auths}))
        (self.dir / "htpasswd").write_text(f"cocoon:{BCRYPT_OF_SECRET}\n")
        (self.dir / "registry.yml").write_text(json.dumps({
            "version": "0.1", "storage": {"filesystem": {"rootdirectory": str(self.dir / "data")}}, "http": {"addr": self.host},
            "auth": {"htpasswd": {"realm": "private", "path": str(self.dir / "htpasswd")}}}))
        daemon = Daemon("private", [shutil.which("docker-registry"), "serve", self.dir / "registry.yml"], {}, self.dir / "log")
        stack.callback(daemon.start().kill)
        wait("the private registry", PATIENCE, lambda: socket.create_connection((address, port)).close() or True)

    def push(self, layout, name):
        """Returns the image's digest."""
        run("skopeo", "--insecure-policy", "copy", "--dest-tls-verify=false", f"--dest-creds={LOGIN}",
            f"--digestfile={self.dir}/digest", f"oci:{layout}:latest", f"docker://{self.host}/{name}")
        return (self.dir / "digest").read_text()


class Stranger:
    """Has the role `edit` in a namespace of its own, and uses the hosts of the case."""

    def __init__(self, case):
        self.case, self.namespace = case, f"stranger-{case.namespace}"
        case.api.must("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        self.api = User(case.cluster, self.namespace).api
        self.base = f"/apis/{SET}v1/namespaces/{self.namespace}"
        case.stack.callback(self.api.call, "DELETE", f"{self.base}/cocoonsets")

    def create(self, name, agent, **spec):
        self.api.must("POST", f"{self.base}/cocoonsets", cocoonset(name, agent=agent, nodePool=self.case.pool, **spec))

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.api.get(f"/api/v1/namespaces/{self.namespace}/pods")["items"]}

    def await_refusal(self, prefix, part):
        """Of a pod whose name begins so. Returns the message."""
        def message():
            found = " ".join(pod["metadata"].get("annotations", {}).get(VM + "lifecycle-state-message", "")
                             for name, pod in self.pods().items() if name.startswith(prefix))
            expect_in(f"the message of {prefix}", part, found)
            return found
        return wait(f"the refusal of {prefix}", PATIENCE, message)
