"""A credential that the earlier release's plugin stored reaches its server after the upgrade, and no guest.
From 0.6.0 on, one that is limited to paths keeps that limit."""
import os
import re
import secrets
import subprocess

from key_search import Search

from cases import cocoonset, expect
from credential_lab import Lab, egress, eventually, proxy_pids, served
from https_probe import API
from upgrade_daemons import is_from_before, previous_folder, upgrade_node

SETS = ("running", "paused")
DYNAMIC_USERS = range(61184, 65520)  # of systemd


def store(case, name, domain, key):
    subprocess.run([previous_folder() / "kubectl-cocoon", "-n", case.namespace, "credential", name, "--bearer", "--domain", domain],
                   input=key, text=True, env=case.cluster.env, check=True, stdout=subprocess.DEVNULL)


def search_guests(case, node, search):
    for name, pod in case.pods().items():
        search.scan_files(name, (node.root / "run/cloudhypervisor" / case.vm_of(pod)[1]["id"]).rglob("*"))
    return search


def start_limited(case, node, key):
    """Its set also asks for the Secret as variables."""
    store(case, "limited", f"{API}/token", key)
    case.apply(cocoonset("limited", egress=egress({API: "limited"}), agent={"envFrom": [{"secretRef": {"name": "limited"}}]}))
    case.await_condition(f"{case.namespace}/limited", "cocoonstack.io/egress-credential", name="limited")
    if is_from_before("0.8.0"):  # since then, a pod without its variables is not Ready
        case.await_running("limited")
    expect("guests with the limited key", search_guests(case, node, Search(key=key)).places["key"], {})


def ask_limited(lab):
    return [lab.guest("limited").ask(line=f"GET {path}") for path in ("/token", "/other")]


def expect_confined_proxy(node):
    """0.5.0 used another user id, of which no process and no rule may remain."""
    [uid] = [os.stat(f"/proc/{pid}").st_uid for pid in proxy_pids(node)]
    expect(f"systemd can allocate the proxy's user id, {uid}", uid in DYNAMIC_USERS, False)
    expect("user ids in the rules", set(re.findall(r"skuid (\d+)", node.machine.run("nft", "list", "ruleset"))), {str(uid)})


def stored_credential(case):
    lab, key, variable = Lab(case), secrets.token_hex(16), secrets.token_hex(16)
    node, with_key = lab.add_host(), served(f"Bearer {key}")
    store(case, "key", API, key)
    agent = {"env": [{"name": "CONTROL", "value": variable}]}
    guests = case.start(*(cocoonset(name, agent=agent, egress=egress({API: "key"})) for name in SETS))
    has_paths = not is_from_before("0.6.0")
    if has_paths:
        start_limited(case, node, f"limited-{key}")
    for name in SETS:
        lab.await_reason("Ready", name)
        expect(f"the request of {name}", lab.guest(name).ask(), with_key)
    ca, client = lab.ca(), lab.guest("running")
    case.suspend("paused")
    yield

    upgrade_node(node)
    eventually("the request of a client that trusts the earlier CA", client.ask, with_key)
    expect_confined_proxy(node)
    if has_paths:
        eventually("requests with the limited key", lambda: ask_limited(lab), [served(f"Bearer limited-{key}"), served()])
        case.delete(name="limited")
    case.edit("paused", suspend=False)
    for name in SETS:
        case.await_running(name)
        lab.await_reason("Ready", name)
        expect(f"the request of {name}", lab.guest(name).ask(), with_key)
    expect("the CA is the same", lab.ca() == ca, True)
    case.expect_kept(guests)

    search = search_guests(case, node, Search(key=key, variable=variable))
    expect("guests in which the search finds a variable", set(search.places["variable"]), set(guests))
    search.scan_cluster(case)
    expect("places that have the key", set(search.places["key"]), {"Secrets"})
