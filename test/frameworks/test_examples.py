import pathlib
import subprocess
import sys

import pytest

EXAMPLES = pathlib.Path(__file__).parents[2] / "python/examples"


@pytest.mark.parametrize("name, expected", [("mcp_client", r"'stdout': '42\n'"), ("deep_agent", "tool: 42\n"), ("inspect_task", "accuracy: 1.0\n")])
def test_example(name, expected, tmp_path):
    assert expected in subprocess.check_output([sys.executable, EXAMPLES / f"{name}.py"], cwd=tmp_path, text=True, timeout=600)
