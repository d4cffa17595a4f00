"""The main module of the planner's process. It does all work whose cost a Dockerfile or its context decides."""
import pathlib
import pickle
import sys
from collections.abc import Mapping

from .._errors import BuildError
from . import budget, steps
from .context import Context
from .dockerfile import TEXT_MAX, Recipe
from .plan import Archive, Image, Omissions, Plan


def _context(directory: pathlib.Path, dockerfile: pathlib.Path) -> Context:
    budget.at(".dockerignore")
    try:
        return Context(directory, dockerfile)
    except (OSError, ValueError) as error:
        raise BuildError(f"build {directory}: .dockerignore: {error}") from None


def plan(directory: pathlib.Path, dockerfile: pathlib.Path, text: str | None, arguments: Mapping[str, str],
         images: Mapping[str, Image], target: str | None) -> tuple[str, Plan]:
    """Reads the Dockerfile unless its `text` is given, and returns that text too."""
    try:
        if text is None:
            with open(dockerfile, encoding="utf-8-sig") as file:
                text = file.read(TEXT_MAX + 1)
    except (OSError, ValueError) as error:
        raise BuildError(f"build {directory}: read {dockerfile.name}: {error}") from None
    recipe = Recipe(text, arguments, _context(directory, dockerfile), images, target)
    budget.at("the Dockerfile")
    try:
        for stage in recipe.stages:
            steps.script(stage.steps)  # the client makes it again, without a limit
    except UnicodeEncodeError as error:
        raise BuildError(f"the Dockerfile or an argument has an invalid character: {error.reason}") from None
    return text, Plan(recipe.stages, recipe.archives, recipe.warnings)


def pack(directory: pathlib.Path, dockerfile: pathlib.Path, archives: Mapping[str, Archive],
         folder: pathlib.Path) -> tuple[dict[str, str], list[str]]:
    """Writes the archives of the context into `folder`. Returns their digests by name, and warnings."""
    context, digests, warnings = _context(directory, dockerfile), {}, []
    for name, archive in archives.items():
        if not archive.origin:
            budget.at(archive.title)
            omissions = Omissions(archive)
            try:
                digests[name] = context.pack(archive.sources, archive.unpacks, folder / name, omissions.add)
            except (ValueError, OSError, RecursionError) as error:
                raise BuildError(f"{archive.title}: {error}") from None
            warnings += omissions.warnings
    return digests, warnings


def serve() -> None:
    """Reads one call, and writes its result or BuildError with the seconds that are left."""
    seconds, function, arguments = pickle.load(sys.stdin.buffer)
    try:
        with budget.enforced(seconds):
            response = pickle.dumps((function(*arguments), min(budget.left(), seconds)))
    except (budget.Exceeded, MemoryError) as error:
        response = pickle.dumps((BuildError(budget.refusal(isinstance(error, budget.Exceeded))), 0))
    except BuildError as error:
        response = pickle.dumps((error, 0))
    sys.stdout.buffer.write(response)
