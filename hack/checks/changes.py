"""Which files have changed, and which suites that concerns. Paths are relative to the checkout, which is the working directory."""
import ast
import fnmatch
import functools
import pathlib
import subprocess
from collections.abc import Collection, Iterator, Sequence

from .suite import Check, Suite


def _git_files(*words: str) -> set[str] | None:
    done = subprocess.run(["git", *words], capture_output=True, text=True, check=False)
    return None if done.returncode else set(filter(None, done.stdout.split("\0")))


def changed_files(commit: str) -> set[str] | None:
    """Returns the files that differ from the commit, including uncommitted and new ones, or None if the history lacks
    the commit."""
    changed = _git_files("diff", "--name-only", "--no-renames", "-z", "--end-of-options", commit, "--")
    return None if changed is None else changed | (_git_files("ls-files", "-z", "--others", "--exclude-standard") or set())


@functools.cache
def _python_files() -> list[pathlib.Path]:
    return sorted(pathlib.Path("test").rglob("*.py"))


def _names_in(file: pathlib.Path) -> Iterator[str]:
    """Yields the Python files that this file imports or names in a string, as patterns without a folder."""
    try:
        nodes = ast.walk(ast.parse(file.read_text()))
    except SyntaxError:
        return  # its suite will report that
    for node in nodes:
        if isinstance(node, ast.Import):
            yield from (f"{part}.py" for alias in node.names for part in alias.name.split("."))
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{part}.py" for part in [*(node.module or "").split("."), *(alias.name for alias in node.names)])
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node.value.endswith(".py") and " " not in node.value:
            yield node.value.rpartition("/")[2]


@functools.cache
def _used_by(file: pathlib.Path) -> set[pathlib.Path]:
    """A name refers to the files of that name in or below this file's folder, or else anywhere under test/. A pattern
    matches only in or below this file's folder."""
    found = set()
    for name in set(_names_in(file)):
        matches = [path for path in _python_files() if path.name == name or "*" in name and fnmatch.fnmatch(path.name, name)]
        found.update([path for path in matches if file.parent in path.parents] or ([] if "*" in name else matches))
    return found | {package for path in found if (package := path.with_name("__init__.py")).exists()}


def own_files(names: Collection[str]) -> set[str]:
    """These programs, and the Python files under test/ that they use, directly or not."""
    found, waiting = set[pathlib.Path](), [pathlib.Path(name) for name in names]
    while waiting:
        if (file := waiting.pop()) not in found:
            found.add(file)
            if file.parts[0] == "test" and file.is_file():
                waiting += _used_by(file)
    return set(map(str, found))


def matching(subjects: str, files: Collection[str]) -> list[str]:
    return [file for subject in subjects.split() for file in fnmatch.filter(files, f"{subject}*")]


def affected(table: Sequence[Suite], changed: Collection[str]) -> list[Suite]:
    """Returns the suites that the changed files concern, except benchmarks, which need a quiet machine."""
    return [suite for suite in table if suite.subjects and suite.check != Check.BENCH
            and (matching(suite.subjects, changed) or not own_files(suite.files()).isdisjoint(changed))]
