"""What the cases of the REST API, of keys and of ports share."""
import e2b
import harness

from cases import expect, expect_in
from claims import claims_of


def create(tenant, template="base", replica=None, **options):
    return e2b.Sandbox.create(template, **{"timeout": 3600, **options}, **tenant.options_for(replica or tenant.server))


def expect_response(response, status, words=""):
    expect(f"the status of {response.text[:500]!r}", response.status, status)
    expect_in("the response", words, response.text)
    return response


def claims(case):
    return case.api.get(claims_of(case))["items"]


def own_replica(case, **options):
    replica = harness.Replica(case.cluster, **options)
    case.stack.callback(replica.kill)
    return replica.start()


def program_after(statements):
    """The server's program, with statements that run first."""
    return [harness.PROGRAM[0], "-c", f"from cocoon_sandbox.integrations.e2b import cli\n{statements}\ncli.main()"]


def with_limits(**values):
    return program_after(f"from cocoon_sandbox.integrations.e2b import limits; vars(limits).update({values})")
