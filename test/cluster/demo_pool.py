"""A stage of make demo and of the suite real-host: client_story.py, in a Python that has the client's dependencies."""
import json
import subprocess
from collections.abc import Callable

from cluster import REPO, Cluster, wait
from scenario import expect


def client_python() -> str:
    """The first call needs the machine's own network."""
    return subprocess.check_output([REPO / "hack/python-client"], text=True).strip()


def claim_from_pool(cluster: Cluster, say: Callable[[str], None], patience: int, agent: dict, *more: str) -> None:
    """Leaves no object behind. more: the story's further arguments."""
    def objects() -> set[str]:
        return set(cluster.kubectl("get", "cocoonclaims,cocoonsets,pods", "-o=name").split())

    before = objects()
    with subprocess.Popen([client_python(), "-u", REPO / "test/cluster/client_story.py", str(patience), json.dumps({"agent": agent}), *more],
                          env=dict(cluster.env, PYTHONPATH=str(REPO / "python")), stdout=subprocess.PIPE, text=True) as story:
        try:
            for line in story.stdout:
                say(line.rstrip())
            expect("exit status of client_story.py", story.wait(), 0)
        finally:
            story.kill()
    wait("the claims and their guests are gone", patience, lambda: objects() <= before, 0.5)
    say("  the end of the `with` block has deleted the claim and its guest")
