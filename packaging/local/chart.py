"""The chart's CRDs, roles and admission policies. There is no kubelet, so processes replace its workloads."""
import re

from . import api
from .commands import REPO, run, say, wait
from .data import Data

CHART = REPO / "charts/cocoon"
NAMESPACE = "apiVersion: v1\nkind: Namespace\nmetadata: {name: cocoon-system}"
WORKLOADS = re.compile(r"^kind: (Deployment|PodDisruptionBudget|NetworkPolicy|Service)$", re.M)
VALUES = "node.enabled=false,node.followHost=false,activator.enabled=false,test.image=,node.environmentNamespaces={default}"


def render(data: Data, *flags: str) -> str:
    return run(data.bin / "helm", "template", "cocoon", CHART, "--namespace=cocoon-system", "--no-hooks",
               "--set", f"registry.url={data.address('registry')},{VALUES}", *flags)


def apply(data: Data) -> None:
    state = data.state
    if state.chart == state.sources:
        return
    say("Applying the chart")
    words = ("apply", "--server-side", "--force-conflicts", "--validate=false", "--output=name", "-f")
    api.kubectl(data, *words, CHART / "crds")
    wait("the CRDs", lambda: ", ".join(
        crd["metadata"]["name"] for crd in api.items(data, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions")
        if crd["spec"]["group"].endswith("cocoonstack.io") and api.condition(crd, "Established").get("status") != "True"))
    rendered = render(data)
    documents = [NAMESPACE, *(text for text in re.split(r"^---$", rendered, flags=re.M) if not WORKLOADS.search(text))]
    applied = api.kubectl(data, *words, "-", stdin="\n---\n".join(documents)).split()
    policies = [name for name in applied if name.startswith("validatingadmissionpolicy")]
    if obsolete := set(state.policies) - set(policies):
        api.kubectl(data, "delete", "--ignore-not-found", *obsolete)
    state.chart, state.policies = state.sources, policies
    data.save()
