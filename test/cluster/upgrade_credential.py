"""A credential that the earlier release's plugin stored reaches its server after the upgrade, and no guest."""
import secrets
import subprocess

from key_search import Search

from cases import cocoonset, expect
from credential_lab import Lab, egress, eventually, served
from https_probe import API
from upgrade_daemons import previous_folder, upgrade_node

SETS = ("running", "paused")


def stored_credential(case):
    lab, key, variable = Lab(case), secrets.token_hex(16), secrets.token_hex(16)
    node, with_key = lab.add_host(), served(f"Bearer {key}")
    subprocess.run([previous_folder() / "kubectl-cocoon", "-n", case.namespace, "credential", "key", "--bearer", "--domain", API],
                   input=key, text=True, env=case.cluster.env, check=True, stdout=subprocess.DEVNULL)
    agent = {"env": [{"name": "CONTROL", "value": variable}]}
    guests = case.start(*(cocoonset(name, agent=agent, egress=egress({API: "key"})) for name in SETS))
    for name in SETS:
        lab.await_reason("Ready", name)
        expect(f"the request of {name}", lab.guest(name).ask(), with_key)
    ca, client = lab.ca(), lab.guest("running")
    case.suspend("paused")
    yield

    upgrade_node(node)
    eventually("the request of a client that trusts the earlier CA", client.ask, with_key)
    case.edit("paused", suspend=False)
    for name in SETS:
        case.await_running(name)
        lab.await_reason("Ready", name)
        expect(f"the request of {name}", lab.guest(name).ask(), with_key)
    expect("the CA is the same", lab.ca() == ca, True)
    case.expect_kept(guests)

    search = Search(key=key, variable=variable)
    for name, pod in case.pods().items():
        search.scan_files(name, (node.root / "run/cloudhypervisor" / case.vm_of(pod)[1]["id"]).rglob("*"))
    expect("guests in which the search finds a variable", set(search.places["variable"]), set(guests))
    search.scan_cluster(case)
    expect("places that have the key", set(search.places["key"]), {"Secrets"})
