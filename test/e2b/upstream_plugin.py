"""A pytest plugin for E2B's git tests, whose sandboxes last 10 seconds: too short for an emulated guest."""
import pytest


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef, request):
    value = yield
    if fixturedef.argname == "git_sandbox":
        value.set_timeout(int(request.config.getoption("timeout")))
    return value
