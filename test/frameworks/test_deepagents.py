"""LangChain's own tests of a sandbox backend. They expect file modes to apply, so the user is not root."""
import pytest
from cocoon_sandbox import claim
from cocoon_sandbox.integrations.deepagents import CocoonBackend
from langchain_tests.integration_tests import SandboxIntegrationTests


class TestBackend(SandboxIntegrationTests):
    @pytest.fixture(scope="class")
    @classmethod
    def sandbox(cls):
        with claim("python") as box:
            box.run(["useradd", "--create-home", "agent"], check=True)
            yield CocoonBackend(box, user="agent")

    def test_a_timeout_keeps_the_output(self, sandbox):
        response = sandbox.execute("echo out; echo error >&2; sleep 600", timeout=10)
        assert (response.exit_code, response.output[:10]) == (124, "out\nerror\n")

    def test_a_relative_path_leaves_nothing_behind(self, sandbox):
        assert "absolute" in sandbox.write("~/note", "text").error
        assert sandbox.execute("test -e './~'").exit_code == 1
