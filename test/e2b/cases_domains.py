"""Another project's program changes a real guest's domain list. domain_updates.py has the cases on simulated guests."""
import json
import os
import subprocess

import harness
from cases_build_client import folder_with
from cases_builds import allow, expect_no_guests
from cases_restrictions import NAMES

import lab_dns as dns
from case_runner import Skipped
from cases import PATIENCE, expect
from network_lab import add_machine

SERVERS = dict(zip(NAMES, ("203.0.113.10", "203.0.113.11"), strict=True))
# Prints each server that accepts a connection: by its name, or by the address that an earlier phase has resolved.
PROBE = "#!/bin/bash\n" + "".join(
    f"timeout 10 bash -c ': </dev/tcp/{target}/443' 2>/dev/null && printf '%s ' {target}\n"
    for target in (*SERVERS, *SERVERS.values())) + "exit 0\n"
TASK = f"""version = "1.0"
[environment]
cpus = 1
memory_mb = 512
network_mode = "no-network"
[agent]
network_mode = "allowlist"
allowed_hosts = ["{NAMES[0]}"]
[verifier]
network_mode = "allowlist"
allowed_hosts = ["{NAMES[1]}"]
"""


def harbor_changes_the_list_between_phases(case):
    """HARBOR is the path of the program harbor, installed with its extra e2b. The agent and the verifier each reach
    only their own server."""
    if not (program := os.environ.get("HARBOR")):
        raise Skipped("HARBOR is not set", optional=True)
    case.stack.enter_context(add_machine(SERVERS[NAMES[0]]).listen(443))
    case.stack.enter_context(add_machine(SERVERS[NAMES[1]]).listen(443))
    dns.DnsServer("127.0.0.1", {name: [address] for name, address in SERVERS.items()}, 5303)
    tenant = harness.start(case, node={"VK_GUEST_NETWORK": "Enforce", "VK_GUEST_DNS_UPSTREAMS": "127.0.0.1:5303"}, replicas=0)
    case.stack.callback(case.nodes[0].vk.stop)  # the nodes of all cases share one network namespace
    allow(case)
    wanted = "".join(f"{name} {address} \n" for name, address in SERVERS.items())
    folder = folder_with(case, {
        "task/task.toml": TASK,
        "task/instruction.md": "Write the servers that you can reach to /app/reached.",
        "task/environment/Dockerfile": f"FROM {case.cluster.base_image}\nWORKDIR /app\nCOPY probe wanted ./\n",
        "task/environment/probe": PROBE,
        "task/environment/wanted": wanted,
        "task/solution/solve.sh": '#!/bin/bash\necho "$(bash /app/probe)" > /app/reached\n',
        "task/tests/test.sh": '#!/bin/bash\ncd /app\necho "$(bash probe)" | cat reached - | tee /logs/verifier/reached '
                              "| cmp - wanted\necho $(($? == 0)) > /logs/verifier/reward.txt\n"})
    done = subprocess.run([program, "run", "--path=task", "--agent=oracle", "--env=e2b", "--jobs-dir=jobs"], cwd=folder,
                          env={**tenant.environment(), "HOME": str(folder), "HARBOR_TELEMETRY": "0",
                               "LITELLM_LOCAL_MODEL_COST_MAP": "True"},
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=10 * PATIENCE)
    results = [json.loads(path.read_text()) for path in folder.glob("jobs/*/*/result.json")]
    expect(f"the trials after {done.stdout[-2000:]}{done.stderr[-2000:]}",
           ([(result["exception_info"], result["verifier_result"]) for result in results],
            [path.read_text() for path in folder.glob("jobs/*/*/verifier/reached")]),
           ([(None, {"rewards": {"reward": 1}})], [wanted]))
    return expect_no_guests(case)


REAL = [harbor_changes_the_list_between_phases]
