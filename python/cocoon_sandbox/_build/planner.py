"""Plans a build in child processes. A thread could not be stopped at the deadline, or be given a limit on its memory."""
import contextlib
import json
import pathlib
import pickle
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from typing import TypeVar, cast

from .._deadline import Deadline
from .._errors import BuildError, Unsupported, excerpt
from . import budget, planning
from .plan import Image, Plan

T = TypeVar("T")
_POLL_SECONDS = 0.1  # for a cancelled deadline
# The package's __init__ is skipped, because it imports `kubernetes`, which takes longer than most plans.
_START = """import importlib, json, sys, types
sys.path[:], name, folder, main = json.loads(sys.argv[1])
sys.modules[name] = types.ModuleType(name)
sys.modules[name].__path__ = [folder]
importlib.import_module(main).serve()"""


def _command() -> list[str]:
    if not sys.executable or getattr(sys, "frozen", False):
        raise Unsupported("build: planning starts Python, which a frozen or embedded program lacks; run it with Python")
    places = [list(map(str, sys.path)), __name__.rsplit(".", 2)[0], str(pathlib.Path(__file__).parents[1]), planning.__name__]
    # -P keeps the working directory, which is often the context, out of the search for modules.
    return [sys.executable, "-P", "-X", f"utf8={sys.flags.utf8_mode}", "-c", _START, json.dumps(places)]


class Planner:
    """All calls share one budget, and block until `deadline` at most. They raise BuildError and Timeout."""

    def __init__(self, directory: pathlib.Path, dockerfile: pathlib.Path, arguments: Mapping[str, str],
                 target: str | None, deadline: Deadline) -> None:
        self._paths, self._deadline = (directory.absolute(), dockerfile.absolute()), deadline
        self._arguments, self._target, self._seconds = dict(arguments), target, budget.SECONDS
        self.text: str | None = None  # of the Dockerfile, which the first plan reads

    def plan(self, images: Mapping[str, Image]) -> Plan:
        """`images` has what is known of the images."""
        self.text, plan = self._call(planning.plan, *self._paths, self.text, self._arguments, images, self._target)
        return plan

    def pack(self, plan: Plan, folder: pathlib.Path) -> tuple[dict[str, str], list[str]]:
        """See planning.pack()."""
        if all(archive.origin for archive in plan.archives.values()):
            return {}, []
        return self._call(planning.pack, *self._paths, plan.archives, folder)

    def _call(self, function: Callable[..., T], *arguments: object) -> T:
        with tempfile.TemporaryFile() as request, tempfile.TemporaryFile() as response, tempfile.TemporaryFile() as errors:
            pickle.dump((self._seconds, function, arguments), request)
            request.seek(0)
            with subprocess.Popen(_command(), stdin=request, stdout=response, stderr=errors) as process:
                try:
                    while process.poll() is None:
                        with contextlib.suppress(subprocess.TimeoutExpired):
                            process.wait(min(self._deadline.step(), _POLL_SECONDS))
                finally:
                    process.kill()
            response.seek(0)
            errors.seek(0)
            if process.returncode < 0 and -process.returncode == signal.SIGVTALRM:
                raise BuildError(budget.refusal(has_memory_left=True))
            if process.returncode:
                raise BuildError(f"{self._deadline.what}: the planner's process ended with the code "
                                 f"{process.returncode}: {excerpt(errors.read()) or 'no output'}")
            result, self._seconds = pickle.load(response)
        if isinstance(result, BuildError):
            raise result
        return cast(T, result)
