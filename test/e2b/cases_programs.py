"""The programs in programs/, on real guests: the TypeScript SDK, OpenAI Agents and Chromium, from their packages.
`test/run e2b-all` downloads those first."""
import base64
import hashlib
import json
import shutil
import subprocess

import harness

from cases import PATIENCE, expect, expect_in
from cluster import REPO, Mismatch


def run_program(case, environment, *words):
    folder = case.cluster.dir / "programs"
    if not folder.exists():
        shutil.copytree(REPO / "test/e2b/programs", folder)
        packages = subprocess.check_output([REPO / "hack/node-e2b"], text=True).strip()
        (folder / "node_modules").symlink_to(f"{packages}/node_modules")
    done = subprocess.run(words, cwd=folder, env=environment | {"HOME": str(folder)}, capture_output=True, text=True,
                          timeout=10 * PATIENCE)
    if done.returncode:
        raise Mismatch(f"{' '.join(words)}: exit {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def typescript(case):
    environment = harness.start(case).environment()
    expect("the output", run_program(case, environment, "node", "--import=tsx", "everyday.mts"), "complete\n")


def openai_agents(case):
    tenant = harness.start(case)
    before, after = json.loads(run_program(case, tenant.environment(), harness.python_of("agents"), "agent_task.py"))
    expect_in("the first command", "NameError", before)
    expect_in("the second command", "total 5050", after)
    expect("the sandboxes after the task", json.loads(tenant.rest("GET", "/v2/sandboxes").text), [])


def chromium(case):
    browser = shutil.which("chromium")
    expect("chromium is on the PATH", bool(browser), True)
    tenant = harness.start(case)
    tenant.allow_ports()
    key = subprocess.check_output(["openssl", "pkey", "-pubout", "-outform=DER", "-in", harness.certificate("server.key")])
    key_hash = base64.b64encode(hashlib.sha256(key).digest()).decode()
    shown = run_program(case, tenant.environment(), "node", "--import=tsx", "browser.mts", browser, key_hash)
    expect("what the browser shows", shown.splitlines(), ["A guest's page", "shout: FROM THE BROWSER"])


REAL = [typescript, openai_agents, chromium]
