"""A pytest plugin that lengthens the limits of E2B's tests that are too short for an emulated guest: the SDK's default
for a request, the life of the fixtures' sandboxes, and the limit with which the template tests mark themselves."""
import e2b
import pytest

FIXTURE_SECONDS = 60  # of a sandbox in the tests of cells


def lengthen_lives(kind, seconds):
    create = kind.create.__func__

    def create_for_longer(cls, *arguments, **options):
        if options.get("timeout") == FIXTURE_SECONDS:
            options["timeout"] = seconds
        return create(cls, *arguments, **options)
    kind.create = classmethod(create_for_longer)


def pytest_configure(config):
    e2b.connection_config.REQUEST_TIMEOUT *= 4
    if (config.rootpath / "e2b_code_interpreter").exists():
        for kind in (e2b.Sandbox, e2b.AsyncSandbox):
            lengthen_lives(kind, int(config.getoption("timeout")))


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
