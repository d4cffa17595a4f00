"""A key has the rights of one ServiceAccount in one namespace, until it is revoked."""
import base64
import concurrent.futures
import contextlib
import http.client
import json
import re

import e2b
import harness
from cases_envd import enveloped, raised
from checks import claims, create, expect_response, own_replica, program_after
from cocoon_sandbox._deadline import in_background
from cocoon_sandbox.integrations.e2b import envd, rest

from cases import Case, expect, expect_in
from cluster import Mismatch
from tenants import Account, User


def rest_routes(sandbox, snapshot="none", only=""):
    return [(method, version + path.replace("{sandbox}", sandbox.sandbox_id).replace("{name:path}", snapshot))
            for method, path, _ in rest.ROUTES for version in ("", "/v2") if only in path]


def guest_routes():
    return [(method, route.path) for route in envd.application().routes for method in route.methods]


def expect_statuses(replica, routes, headers, status):
    found = {route: replica.request(*route, headers).status for route in routes}
    expect(f"the statuses {found}", set(found.values()), {status})


def port_headers(sandbox, token):
    return {"Host": sandbox.get_host(8000), "E2B-Traffic-Access-Token": token}


def key_of(replica, account):
    response = replica.request("POST", "/keys", {"Authorization": f"Bearer {account.api.token}"})
    return json.loads(expect_response(response, 201).text)["key"]


def revoked_key_starts_nothing(case):
    tenant = harness.start(case)
    server, sandbox = tenant.server, create(tenant)
    kept = e2b.Sandbox.connect(sandbox.sandbox_id, **{**tenant.options, "api_key": key_of(server, tenant.admin)})
    running = sandbox.commands.run("sleep 999", background=True, timeout=0)  # keeps the session open
    start = enveloped({"process": {"cmd": "touch", "args": ["/tmp/started"]}})
    with contextlib.closing(server.connect()) as early:
        early.request("POST", "/process.Process/Start", headers={
            **harness.guest_headers(sandbox), "Content-Type": "application/connect+json", "Content-Length": len(start),
            "Expect": "100-continue"})
        expect_in("the request is admitted", b" 100 ", early.sock.recv(1024))
        early.sock.settimeout(1)
        raised(TimeoutError, "", early.sock.recv, 1)  # an SDK would discard its body after so early a response
        early.sock.settimeout(early.timeout)
        early.send(start[:1])
        revoking, sent = in_background(lambda: tenant.command("revoke-key", "default")), 1
        # The server refuses the next part, or closes the connection if its periodic check comes first.
        with contextlib.suppress(OSError, http.client.IncompleteRead):
            while concurrent.futures.wait([revoking], 20).not_done:  # the body must not stall
                early.send(start[sent:sent + 1])
                sent += 1
            early.send(start[sent:])
            expect_in("a request that began before", b"revoked", early.getresponse().read())
        revoking.result()
    expect_statuses(server, [*rest_routes(sandbox), ("GET", "/volumes")], {"X-API-Key": tenant.key}, 401)
    expect_statuses(server, guest_routes(), harness.guest_headers(sandbox), 401)
    expect_response(server.request("GET", "/", port_headers(sandbox, sandbox.traffic_access_token)), 401, "revoked")
    raised(e2b.AuthenticationException, "", sandbox.commands.run, "touch /tmp/started")
    expect("what another key sees", (kept.files.exists("/tmp/started"), [each.pid for each in kept.commands.list()]),
           (False, [running.pid]))


def other_namespace_is_refused(case):
    tenant = harness.start(case)
    server, sandbox = tenant.server, create(tenant, network={"allow_public_traffic": False})
    tenant.allow_ports()
    snapshot = sandbox.create_snapshot().snapshot_id
    neighbour = case.stack.enter_context(Case(case.cluster, "neighbour"))
    neighbour.pool = case.pool
    stranger = harness.start(neighbour, nodes=0, replicas=0)
    own = case.stack.enter_context(create(stranger))
    expect_statuses(server, rest_routes(sandbox, snapshot, only="{"), {"X-API-Key": stranger.key}, 404)
    expect_response(stranger.rest("POST", "/sandboxes", {"templateID": snapshot}), 404)
    expect("its lists", [len(json.loads(stranger.rest("GET", path).text)) for path in ("/sandboxes", "/snapshots")],
           [1, 0])
    for token in ("", own._envd_access_token, stranger.key, sandbox.traffic_access_token):
        expect_statuses(server, guest_routes(), {**harness.guest_headers(sandbox), "X-Access-Token": token}, 401)
    for token in ("", sandbox._envd_access_token, sandbox.traffic_access_token, tenant.admin.api.token):
        expect_statuses(server, rest_routes(sandbox), {"X-API-Key": token}, 401)
    expect_response(server.request("GET", "/", port_headers(sandbox, own.traffic_access_token)), 401)
    expect("the sandbox runs", sandbox.is_running(), True)


def server_lends_no_rights(case):
    """This replica has a client certificate and a token, and each may do everything in the namespace."""
    tenant, pki, kubeconfig = harness.start(case), case.cluster.dir / "pki", case.cluster.dir / "mighty.kubeconfig"
    kubeconfig.write_text(re.sub(r'token: ".*?"', rf'\g<0>, client-certificate: "{pki}/apiserver.crt", '
                                 f'client-key: "{pki}/apiserver.key"', case.cluster.kubeconfig.read_text()))
    user = case.kubectl(f"--kubeconfig={kubeconfig}", "auth", "whoami", "-o=jsonpath={.status.userInfo.username}")
    case.kubectl("create", "rolebinding", "mighty", "--clusterrole=admin", f"--user={user}")
    replica = own_replica(case, kubeconfig=kubeconfig)
    sandbox = create(tenant, replica=replica)
    running = sandbox.commands.run("sleep 999", background=True)
    viewer = {"X-API-Key": key_of(replica, User(case.cluster, case.namespace, "viewer", "view"))}
    seen = json.loads(expect_response(replica.request("GET", f"/sandboxes/{sandbox.sandbox_id}", viewer), 200).text)
    guest = {**harness.guest_headers(sandbox), "X-Access-Token": seen["envdAccessToken"]}
    for request in (("POST", "/sandboxes", viewer, {"templateID": "base"}),
                    ("DELETE", f"/sandboxes/{sandbox.sandbox_id}", viewer),
                    ("POST", "/process.Process/List", guest, {}),
                    ("GET", "/", port_headers(sandbox, seen["trafficAccessToken"]))):
        expect_response(replica.request(*request), 403, ":viewer")
    running.kill()
    subject = base64.urlsafe_b64encode(json.dumps({"sub": f"system:serviceaccount:{case.namespace}:admin"}).encode())
    for token, status in (("", 401), (case.api.token, 401), (f"e30.{subject.decode().rstrip('=')}.e30", 401),
                          (Account(case.cluster, case.namespace, "default").api.token, 403)):
        expect_response(replica.request("POST", "/keys", {"Authorization": f"Bearer {token}"}), status)


def key_commands(case):
    tenant = harness.start(case)
    sandbox = create(tenant)
    sandbox.create_snapshot()
    seen = (case.kubectl("get", "cocoon,pods,events,secrets,configmaps,serviceaccounts", "-o=json")
            + sandbox.commands.run("cat /proc/[0-9]*/environ /proc/[0-9]*/cmdline /run/cocoon/env; true").stdout)
    expect("credentials in objects and the guest", re.findall("e2b_01|eyJhbGci|ZXlKaGJH", seen), [])
    expect("its maker", claims(case)[0]["status"]["summary"]["createdBy"], "e2b-key-default@e2b")
    account = Account(case.cluster, case.namespace, "e2b-key-default")
    expect("its other rights", [account.api.call("GET", path)[0] for path in (
        f"{case.core}/secrets", case.sets.replace(case.namespace, "default"))], [403, 403])
    # As on a cluster that limits the lifetime of tokens.
    limited = program_after("""
call = cli.Api.call
cli.Api.call = lambda api, method, path, body=None: call(
    api, method, path, {"spec": {"expirationSeconds": 600}} if path.endswith("/token") else body)""")
    keys = [tenant.key, tenant.command("create-key", "default", program=limited)]
    case.kubectl("get", "secret", "e2b-key-default")

    def statuses():
        return [tenant.server.request("GET", "/snapshots", {"X-API-Key": key}).status for key in keys]
    expect("two keys of one name", statuses(), [200, 200])
    tenant.command("revoke-key", "default")
    keys.append(tenant.command("create-key", "default"))
    expect("after the name is used again", statuses(), [401, 401, 200])
    case.kubectl("create", "serviceaccount", "e2b-key-foreign")
    editor = str(User(case.cluster, case.namespace).kubeconfig)
    for words, command, variables in (
            ("has no key", "revoke-key none", {}), ("was not made by", "revoke-key foreign", {}),
            ("set E2B_DOMAIN", "create-key x", {"E2B_DOMAIN": ""}), ("`admin`", "create-key x", {"KUBECONFIG": editor}),
            ("is not a server of", "create-key x", {"E2B_API_URL": case.cluster.registry_url})):
        raised(Mismatch, words, tenant.command, *command.split(), **variables)


QUICK = [revoked_key_starts_nothing, other_namespace_is_refused]
CASES = [*QUICK, server_lends_no_rights, key_commands]
