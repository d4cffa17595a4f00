#!/usr/bin/env python3
"""Runs this folder's tests against real guests, as a user with the role `edit`, in a network namespace without a way out.
FRAMEWORKS_BIN is what hack/python-frameworks prints. ONLY has parts of the names of test files.

It needs root. Three of Inspect's checks expect file modes to stop root, and are marked as expected failures. Without KVM it
needs a quiet machine: Inspect gives `adduser` 10 s."""
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))
import plain_images  # noqa: E402
from cases import PATIENCE, expect  # noqa: E402
from claims import claims_of, cocoonpool, fill_pool  # noqa: E402
from cluster import wait  # noqa: E402
from plain_guests import agent_of, run_on_qemu  # noqa: E402
from tenants import User, install_roles  # noqa: E402


def inspect_deepagents_mcp_examples(case):
    install_roles(case.cluster)
    case.pool = "default"  # where a sandbox runs unless it names a node pool
    case.add_node(VK_GUEST_NETWORK="Enforce")  # a sample of Inspect has no network by default
    image, _ = case.cluster.publish(plain_images.debian)
    user = User(case.cluster, case.namespace)
    case.cluster.kubectl(f"--kubeconfig={user.kubeconfig}", "config", "set-context", "--current", f"--namespace={case.namespace}")
    fill_pool(case, cocoonpool(case, "python", template={"agent": agent_of(image, mode="run"), "snapshotPolicy": "never"}))
    environment = {"PATH": f"{os.environ['FRAMEWORKS_BIN']}:{os.defpath}", "HOME": case.cluster.dir, "KUBECONFIG": user.kubeconfig,
                   "GUEST_IMAGE": image, "LANGSMITH_TRACING": "false", "PYTHONPYCACHEPREFIX": HERE.parents[1] / "build/bytecode"}
    files = [file for file in sorted(HERE.glob("test_*.py")) if any(word in file.name for word in os.environ.get("ONLY", "").split() or [""])]
    expect("the files that fail", [file.name for file in files if subprocess.call(
        ["pytest", "-qra", "--tb=short", "--asyncio-mode=auto", "-o", "asyncio_default_fixture_loop_scope=function",
         "-p", "no:cacheprovider", file],
        env=environment, cwd=case.cluster.dir, timeout=3600)], [])
    wait("only the warm guest is left", PATIENCE, lambda: not case.api.must("GET", claims_of(case))["items"] and len(case.pods()) == 1)


if __name__ == "__main__":
    run_on_qemu([inspect_deepagents_mcp_examples])
