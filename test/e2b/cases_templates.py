"""The list of templates, through the route and through E2B's CLI."""
import json

import harness
from cases_builds import build, start, template
from cases_programs import run_program
from checks import expect_response
from cocoon_sandbox.integrations.e2b import build_store

from cases import Case, cocoonsnapshot, expect, expect_in
from claims import cocoonpool, fill_pool


def listed(tenant, query=""):
    return json.loads(expect_response(tenant.rest("GET", f"/templates{query}"), 200).text)


def a_key_lists_only_its_templates(case):
    tenant = start(case)
    fill_pool(case, cocoonpool(case, "warm"))
    default = build(tenant, template())
    build(tenant, template().run_cmd("true"), "app:other")
    snapshot = case.api.get(f"{case.snapshots}?labelSelector={build_store.LABEL}")["items"][0]["metadata"]
    annotations = {**snapshot["annotations"], build_store.CONTENT: snapshot["annotations"][build_store.CONTENT].replace('"app"', '"forged"')}
    case.apply({**cocoonsnapshot("forged"), "metadata": {"name": "forged", "labels": snapshot["labels"], "annotations": annotations}})
    rows = listed(tenant)
    expect("the templates", [(row["templateID"], row["aliases"], row["buildStatus"]) for row in rows],
           [(name, [name], "ready") for name in ("app", "base", "warm")])
    expect("the built one", [rows[0][key] for key in ("buildID", "buildCount", "cpuCount", "memoryMB")], [default.build_id, 2, 1, 512])
    with Case(case.cluster, f"{case.namespace}-other") as other:
        expect("those of another key", listed(harness.Tenant(other), f"?teamID={case.namespace}"), [])
    expect_response(tenant.server.request("GET", "/templates"), 401)


def the_cli_lists_templates(case):
    tenant = start(case)
    build(tenant, template())
    words, environment = ["node", "node_modules/@e2b/cli/dist/index.js", "template", "list"], tenant.environment() | {"NO_UPDATE_NOTIFIER": "1"}
    table = run_program(case, environment, *words)
    print(table)
    for name in ("app", "base", "512"):
        expect_in("the table", name, table)
    expect("its JSON", json.loads(run_program(case, environment, *words, "--format=json")), listed(tenant))


QUICK = [a_key_lists_only_its_templates]
CASES = [*QUICK, the_cli_lists_templates]
