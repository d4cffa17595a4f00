"""An API server with the CRDs and admission policies of one build, for benchmarks that compare two builds."""
import pathlib
import re
import subprocess
import tempfile

import rights
from api import Api, ApiCluster
from cluster import REPO, wait
from server_cost import GO_DEFAULTS

THIS_BUILD = REPO / "build/release"


class ReleaseCluster(ApiCluster):
    """`folder` is THIS_BUILD or the result of bench.baseline()."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(tempfile.mkdtemp(prefix="cocoon-cost-"))
        self.folder, self.chart = folder, REPO / "charts/cocoon"
        if folder != THIS_BUILD:
            self.chart = folder / "source/charts/cocoon"
        self.crds = self.chart / "crds"
        # The tests' audit log would count towards the API server's CPU.
        self.env.update(GO_DEFAULTS, KUBE_PARTS="apiserver",
                        KUBE_APISERVER_FLAGS="--disable-admission-plugins=ServiceAccount --audit-policy-file= --audit-log-path=")

    def install_policies(self) -> None:
        """They recognise the accounts of daemon_kubeconfig(). Returns when they are enforced."""
        helm = subprocess.check_output([REPO / "hack/kube", "helm"], text=True).strip()
        rendered = subprocess.check_output([helm, "template", "cocoon", self.chart, "-n", rights.NAMESPACE,
                                            "--set", rights.VALUES], text=True)
        policies = [text for text in re.split(r"^---$", rendered, flags=re.M) if "\nkind: ValidatingAdmissionPolicy" in text]
        self.kubectl("create", "--validate=false", "-f", "-", input="\n---\n".join(policies))
        pod = {"metadata": {"name": "no-set", "annotations": {"vm.cocoonstack.io/name": "no-set"}},
               "spec": {"containers": [{"name": "agent", "image": "image"}]}}
        wait("the policies are enforced", 60, lambda: self.api.call("POST", "/api/v1/namespaces/default/pods?dryRun=All", pod)[0] == 403)

    def api_of(self, daemon: str) -> Api:
        """A client with the account of "cocoon-operator" or "vk-cocoon"."""
        api = Api(self.dir / "kube")
        api.token = re.findall(r'token: "(.*?)"', pathlib.Path(self.daemon_kubeconfig(daemon)).read_text())[0]
        return api
