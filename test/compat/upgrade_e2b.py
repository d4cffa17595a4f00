"""Today's E2B server opens the running and paused sandboxes of the earlier release's, with their key and tokens.

The requests are the SDKs', sent without an SDK. Both servers run with today's dependencies."""
import datetime
import json
import secrets
import subprocess
import time

from harness import Replica, python_of

from cases import PATIENCE, expect
from claims import cocoonpool
from cluster import REPO, wait
from tenants import Account, User
from upgrade_daemons import previous_folder, upgrade_node

STATES = ("running", "paused")
KEPT_FIELDS = ("sandboxID", "templateID", "envdAccessToken", "trafficAccessToken", "metadata", "startedAt")
MODULE = "cocoon_sandbox.integrations.e2b"
# The server of 0.5.0 needs a constant that some builds of Python lack.
RELEASED_SERVER = f"import runpy, socket; socket.TCP_NOTSENT_LOWAT = 25; runpy.run_module('{MODULE}', run_name='__main__')"


def program_of(checkout):
    return ["env", "-C", checkout / "python", python_of(), *(("-m", MODULE) if checkout == REPO else ("-c", RELEASED_SERVER))]


def start_server(case, checkout):
    """With an account that has no rights, as in the chart."""
    account = Account(case.cluster, case.namespace, "default")
    server = Replica(case.cluster, tls=False, kubeconfig=account.kubeconfig, program=program_of(checkout))
    case.stack.callback(server.kill)
    return server.start()


def e2b_sandboxes(case):
    def request(method, path, headers, body, status):
        response = server.request(method, path, headers, body)
        expect(f"{method} {path}: {response.text}", response.status, status)
        return response.text

    def rest(method, path, body=None, status=200):
        return json.loads(request(method, path, {"X-API-Key": key}, body, status) or "null")

    def file(method, sandbox, body=None):
        return request(method, "/files?path=/tmp/mark", {
            "E2b-Sandbox-Id": sandbox["sandboxID"], "E2b-Sandbox-Port": "49983",
            "X-Access-Token": sandbox["envdAccessToken"], "Content-Type": "application/octet-stream"}, body, 200)

    cluster, previous, node = case.cluster, previous_folder() / "source", case.add_node()
    cluster.replicas = []
    (cluster.dir / "e2b.secret").write_text(secrets.token_hex(32))
    case.apply(cocoonpool(case, "base", replicas=0, maxClaimDuration="2h"))
    server, sandboxes = start_server(case, previous), {}
    admin = User(cluster, case.namespace, "admin", "admin")
    key = subprocess.check_output([*program_of(previous), "create-key", "default", "-n", case.namespace], text=True,
                                  env=dict(cluster.env, KUBECONFIG=str(admin.kubeconfig), **server.variables)).strip()
    for state in STATES:
        wanted = {"templateID": "base", "timeout": 3600, "metadata": {"left": state}}
        sandboxes[state] = rest("POST", "/sandboxes", wanted, 201)
        file("POST", sandboxes[state], state)
    snapshot = rest("POST", f"/sandboxes/{sandboxes['running']['sandboxID']}/snapshots", {}, 201)["snapshotID"]
    guests = case.boot_ids()
    expect("guests", len(guests), len(STATES))
    rest("POST", f"/sandboxes/{sandboxes['paused']['sandboxID']}/pause", {}, 204)
    wait("one guest is hibernated", PATIENCE, lambda: len(node.records("vms")) == 1)
    server.stop()
    yield

    upgrade_node(node)
    server = start_server(case, REPO)
    expect("the list", {found["sandboxID"]: (found["state"], found["metadata"]) for found in rest("GET", "/v2/sandboxes")},
           {sandbox["sandboxID"]: (state, {"left": state}) for state, sandbox in sandboxes.items()})
    expect("the file, without connecting again", file("GET", sandboxes["running"]), "running")
    for state, sandbox in sandboxes.items():
        connected = rest("POST", f"/sandboxes/{sandbox['sandboxID']}/connect", {"timeout": 3600},
                         201 if state == "paused" else 200)
        expect(f"changed fields of the {state} sandbox", [name for name in KEPT_FIELDS if connected[name] != sandbox[name]], [])
        expect("the file, with the earlier token", file("GET", sandbox), state)
    case.expect_kept(guests)
    began = time.time()
    copy = rest("POST", "/sandboxes", {"templateID": snapshot, "timeout": 9000}, 201)
    counted_from = datetime.datetime.fromisoformat(copy["endAt"]).timestamp() - 7200
    expect("a copy has the file, and the pool's duration anew", (file("GET", copy), began <= counted_from <= time.time() + 1),
           ("running", True))
    rest("DELETE", f"/templates/{snapshot}", status=204)
    for sandbox in (*sandboxes.values(), copy):
        rest("DELETE", f"/sandboxes/{sandbox['sandboxID']}", status=204)
    expect("the list after all were killed", rest("GET", "/v2/sandboxes"), [])
