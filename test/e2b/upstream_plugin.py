"""A pytest plugin that lengthens two limits of E2B's tests, which are too short for an emulated guest: the 10 seconds
for which the git tests' sandboxes last, and the limit with which the template tests mark themselves."""
import pytest


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    for item in items:
        if (own := item.get_closest_marker("timeout")) and own.args:
            item.add_marker(pytest.mark.timeout(max(own.args[0], float(config.getoption("timeout")))), append=False)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef, request):
    value = yield
    if fixturedef.argname == "git_sandbox":
        value.set_timeout(int(request.config.getoption("timeout")))
    return value
