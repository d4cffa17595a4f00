"""Who can reach the interpreter's port, and guests whose relay is missing or misbehaves. cells.py has real kernels."""
import asyncio
import contextlib
import http.client
import json

import cocoon_sandbox
import harness
import kubernetes
from cases_envd import raised
from cases_envd_parsers import mutations
from checks import create, expect_response
from cocoon_sandbox import _cells, _kernels

from cases import PATIENCE, expect
from cluster import wait

END = _kernels.END.decode()
CONTEXT = {"id": "one", "language": "python", "cwd": "/"}
CELL = {"code": "1"}


def client_of(tenant):
    """Arguments for our client, as the tenant's administrator."""
    return {"namespace": tenant.case.namespace,
            "api_client": kubernetes.config.new_client_from_config(str(tenant.admin.kubeconfig))}


def at_port(tenant, sandbox, method, path, headers, body=None):
    return tenant.server.request(method, path, {"E2b-Sandbox-Id": sandbox.sandbox_id, "E2b-Sandbox-Port": "49999",
                                                **headers}, body)


def check_access(tenant, sandbox, box, respond_with):
    """The sandbox's ports are public."""
    other, host = create(tenant), {"Host": f"49999-{sandbox.sandbox_id}.{harness.DOMAIN}"}
    access, traffic = "X-Access-Token", "E2B-Traffic-Access-Token"
    routes = [("POST", "/execute", CELL), ("GET", "/contexts", None), ("POST", "/contexts", {}),
              ("POST", "/contexts/one/restart", None), ("DELETE", "/contexts/one", None)]
    respond_with(json.dumps({"status": 200, "contexts": [CONTEXT]}) + "\n" + END)
    box.shell("rm -f /tmp/requests")
    for headers in ({}, {access: other._envd_access_token}, {traffic: other.traffic_access_token},
                    {access: sandbox.traffic_access_token}, {"X-API-Key": tenant.key}):
        for method, path, body in routes:
            expect_response(at_port(tenant, sandbox, method, path, headers, body), 401)
            if headers.keys() & {access, traffic}:
                expect_response(tenant.server.request(method, path, host | headers, body), 401)
            elif method != "GET":  # which would wait for the port
                expect_response(tenant.server.request(method, path, host | headers, body), 502, "port is not open")
    shared = {traffic: sandbox.traffic_access_token}
    for path, status in (("/execute", 401), ("/process.Process/List", 401), ("/files?path=/a", 401),
                         ("/contexts/../execute", 501), ("/contexts/%2e%2e/execute", 501)):
        expect_response(at_port(tenant, sandbox, "POST", path, shared, CELL), status)
    expect("requests that have reached the guest", box.shell("cat /tmp/requests").stdout, b"")
    for method, path, body in routes[1:]:
        expect_response(at_port(tenant, sandbox, method, path, shared, body), 200, '"id":"one"')
    expect_response(tenant.server.request("POST", "/execute", host | {access: sandbox._envd_access_token}, CELL), 200, END)
    expect("the operations", [json.loads(line)["operation"] for line in box.read("/tmp/requests").splitlines()],
           ["list", "create", "restart", "remove", "run"])


def interpreter_port(case):
    tenant = harness.start(case)
    tenant.allow_ports()
    sandbox = create(tenant)
    box, = cocoon_sandbox.sandboxes(**client_of(tenant))

    def execute(body=CELL):
        return at_port(tenant, sandbox, "POST", "/execute", {"X-Access-Token": sandbox._envd_access_token}, body)

    def respond_with(text):
        box.write("/tmp/response", text)

    expect_response(execute(), 501, "make up E2B=1")
    raised(cocoon_sandbox.Unsupported, "make up E2B=1", box.run_code, "1")
    for body in ({}, {"code": 1}, {"code": "", "language": "bash", "context_id": "one"}, b"["):
        expect_response(execute(body), 400)
    expect_response(execute({"code": "x" * (2 << 20)}), 413)
    raised(ValueError, "only one", box.run_code, "1", language="bash", context="one")
    raised(TypeError, "string", box.run_code, ["1"])

    box.write(_kernels.RELAY[0], "#!/bin/sh\ncat >> /tmp/requests; cat /tmp/response", mode=0o755)
    check_access(tenant, sandbox, box, respond_with)
    for text, status, words in (("x" * (_kernels.HEAD_BYTES + 1), 500, "malformed"), ("[]\n", 500, "malformed"),
                                ("", 500, "ended early"), ('{"status": 401, "message": "no"}\n', 500, "no"),
                                ('{"status": 404, "message": "gone"}\n', 404, "gone")):
        respond_with(text)
        expect_response(execute(), status, words)
        expect("the client's status", raised(cocoon_sandbox.KernelError, words, box.run_code, "1").status, status)
    line = json.dumps({"type": "stdout", "text": "x" * 100}) + "\n"
    respond_with('{"status": 200}\n' + line * 3)
    raised(http.client.IncompleteRead, "", execute)
    raised(cocoon_sandbox.KernelError, "ended early", box.run_code, "1")
    expect("the output within the limit",
           raised(cocoon_sandbox.OutputTooLarge, "300 bytes", box.run_code, "1", limit=300).stdout, b"x" * 200)


def own_server_at_the_interpreter_port(case):
    tenant = harness.start(case)
    tenant.allow_ports()
    sandbox = create(tenant)
    host, token = {"Host": f"49999-{sandbox.sandbox_id}.{harness.DOMAIN}"}, {"X-Access-Token": sandbox._envd_access_token}
    expect_response(tenant.server.request("POST", "/execute", host | token, CELL), 501, "make up E2B=1")
    sandbox.files.write("contexts", "its own")
    sandbox.commands.run("python3 -m http.server 49999 > /dev/null 2>&1", background=True, timeout=0).disconnect()
    wait("the guest's server", PATIENCE, lambda: tenant.server.request("GET", "/contexts", host).text == "its own")
    expect_response(tenant.server.request("GET", "/contexts", host | token), 200, "its own")


def cell_parsers(_):
    events = [{"type": "stdout", "text": "a"}, {"type": "number_of_executions", "execution_count": 1},
              {"type": "result", "is_main_result": True, "text": "2", "png": "cG5n", "data": {"a": [1]}, "extra": {}},
              {"type": "error", "name": "E", "value": "v", "traceback": "t"}]
    head, body = json.dumps({"status": 200, "contexts": [CONTEXT]}), "".join(json.dumps(each) + "\n" for each in events)

    async def cell_of(data):
        found = _cells.Events("cell", 1 << 20, {})
        for start in range(0, len(data), 7):
            await found.take(data[start:start + 7])
        return found.cell()

    async def fuzz():
        for data in mutations(body.encode()):
            with contextlib.suppress(cocoon_sandbox.KernelError):
                await cell_of(data)
    expect("a cell", asyncio.run(cell_of(body.encode())), cocoon_sandbox.Cell(
        "a", "", [cocoon_sandbox.Display(True, "2", png=b"png", table={"a": [1]})],
        cocoon_sandbox.CellFailure("E", "v", "t"), 1))
    expect("formats of the wrong type", asyncio.run(cell_of(b'{"type": "result", "png": "\\u00e9", "text": 1}\n')).results,
           [cocoon_sandbox.Display()])
    asyncio.run(fuzz())
    for data in [*mutations(head.encode()), b"[" * 100_000, b'{"status": 200, "contexts": 1}', b'{"status": []}']:
        with contextlib.suppress(cocoon_sandbox.KernelError):
            _kernels.parse_head("cell", data)


CASES = QUICK = [interpreter_port, own_server_at_the_interpreter_port, cell_parsers]
