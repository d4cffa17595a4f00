"""What Jedi and mypy see of the installed wheel. This needs no cluster."""
import inspect
import subprocess
import sys

import cocoon_sandbox
import jedi
import pytest
from cocoon_sandbox import aio

START = """import cocoon_sandbox
from cocoon_sandbox import aio
async def main():
    box = cocoon_sandbox.claim("python")
    process = box.start(["true"])
    aio_box = await aio.claim("python")
    aio_process = await aio_box.start(["true"])
    """
OWNERS = {"cocoon_sandbox": aio, "aio": aio, "box": aio.Sandbox, "aio_box": aio.Sandbox, "process": aio.Process,
          "aio_process": aio.Process}
CALLS = {f"{owner}.{name}": call for owner, model in OWNERS.items()
         for name, call in inspect.getmembers(model, inspect.isfunction)
         if not name.startswith("_") and (model is not aio or name in aio.__all__)}


@pytest.mark.parametrize("name", CALLS)
def test_jedi_shows_signature_and_docstring(name, tmp_path):
    assert cocoon_sandbox.__file__.startswith(sys.prefix)
    script = jedi.Script(f"{START}{name}(", project=jedi.Project(tmp_path), environment=jedi.InterpreterEnvironment())
    wanted = [item for item in inspect.signature(CALLS[name]).parameters if item != "self"]
    assert wanted in [[item.name for item in signature.params] for signature in script.get_signatures()]
    shown = [found.docstring(raw=True) for found in script.help(column=4 + len(name))]
    assert inspect.getdoc(CALLS[name]) in shown


def test_mypy_rejects_wrong_arguments(tmp_path):
    right = ['box.run(["ls"], timeout="5m").text.upper()', "box.fork().pause()", "box.fork(2)[0].summary.end"]
    wrong = ['cocoon_sandbox.claim("python", memory="1Gi")', 'box.run(["ls"], cwd=3)', 'box.write("/file")',
             "process.wait(5)", "box.fork(2).pause()", 'await aio_box.read("/file", limits=1)']
    (tmp_path / "use.py").write_text(START + "\n    ".join(right + wrong))
    lines = subprocess.run([sys.executable, "-m", "mypy", "--check-untyped-defs", "use.py"], cwd=tmp_path, text=True,
                           stdout=subprocess.PIPE).stdout.splitlines()
    first = START.count("\n") + 1 + len(right)
    assert [int(line.split(":")[1]) for line in lines if ": error:" in line] == [*range(first, first + len(wrong))]
