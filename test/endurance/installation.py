"""What the endurance test sees of `make up`: its API, its commands and the free space of its disk."""
import base64
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import urllib.request

from cluster import Mismatch
from small_disk import MIB, leave_free

PATIENCE = 300
COCOON = "/apis/cocoonset.cocoonstack.io/v1/namespaces/default"
SETS, SNAPSHOTS, PODS = f"{COCOON}/cocoonsets", f"{COCOON}/cocoonsnapshots", "/api/v1/namespaces/default/pods"


def condition(found, kind="Ready"):
    return next((entry for entry in found.get("status", {}).get("conditions") or [] if entry["type"] == kind), {})


def refusal_of(found):
    """The message that tells the user of a set or snapshot that its host lacks space; empty if there is none."""
    messages = (entry.get("message", "") for entry in found.get("status", {}).get("conditions") or [])
    return next((message for message in messages if "no space left" in message), "")


def run(*words, env=None):
    done = subprocess.run(words, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", timeout=6 * PATIENCE, check=False)
    if done.returncode:
        raise Mismatch(f"{' '.join(map(str, words))}: exit {done.returncode}:\n{done.stdout}")
    return done.stdout


class Installation:
    def __init__(self):
        self.data = pathlib.Path(os.environ["COCOON_DATA"])
        self.disk = self.data.parent
        config = json.loads(pathlib.Path(os.environ["KUBECONFIG"]).read_text())
        cluster = config["clusters"][0]["cluster"]
        self.server, self.token = cluster["server"], config["users"][0]["user"]["token"]
        self.tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())

    def call(self, method, path, body=None):
        headers = {"Authorization": f"Bearer {self.token}",
                   "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        request = urllib.request.Request(self.server + path, body and json.dumps(body).encode(), headers, method=method)
        with urllib.request.urlopen(request, timeout=PATIENCE, context=self.tls) as response:
            return json.load(response)

    def items(self, path):
        return {found["metadata"]["name"]: found for found in self.call("GET", path)["items"]}

    def edit(self, name, **spec):
        self.call("PATCH", f"{SETS}/{name}", {"spec": spec})

    def runtime(self, *words):
        return run(self.data / "bin/cocoon-qemu", *words,
                   env=os.environ | {"COCOON_ROOT_DIR": f"{self.data}/vms", "COCOON_RUN_DIR": f"{self.data}/vms/run"})

    def records(self, kind):
        """kind: vm or snapshot."""
        listed = self.runtime(kind, "list", "-o", "json")
        return json.loads(listed) if listed.startswith("[") else []

    def pulls(self):
        """How many snapshots the node agent has downloaded since its start, or has tried to."""
        port = json.loads((self.data / "cocoon-local.json").read_text())["ports"]["metrics"]
        request = urllib.request.Request(f"http://127.0.0.1:{port}/metrics", headers={"Authorization": f"Bearer {self.token}"})
        with urllib.request.urlopen(request, timeout=PATIENCE) as response:
            return sum(float(line.split()[-1]) for line in response if line.startswith(b"cocoon_vk_snapshot_pull_total"))

    def stopped_for_space(self):
        """The pods whose running guests the host has stopped until it has more space."""
        return [name for name, pod in self.items(PODS).items() if condition(pod).get("reason") == "DiskFull"]

    def free_mib(self):
        return shutil.disk_usage(self.disk).free // MIB

    def leave_free(self, mib):
        """As another program on the same disk would."""
        leave_free(self.disk, mib)

    def describe(self):
        """What a person would look at after a failure. The API server may be down."""
        lines = [f"{self.free_mib()} MiB are free. In MiB:",
                 run("sh", "-c", "du -m -d 5 -t 20M $0/private/registry $0/private/staging; du -ma -t 20M $0/vms; "
                     "find $0/vms -name '*.qcow2' -printf '%p is %s bytes long\\n'", self.data)]
        for vm in self.records("vm"):
            console = self.runtime("vm", "logs", vm["id"]).splitlines()
            lines += [f"--- the console of {vm['config']['name']} ({vm['id']}, {vm['state']})", *console[-25:]]
        lines.append(run("sh", "-c", "kubectl cocoon status; kubectl get events --field-selector=type=Warning | tail -n 20; true"))
        return "\n".join(lines)
