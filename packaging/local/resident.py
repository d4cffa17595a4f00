"""A copy of this package for what root runs after `make up` has ended, when the checkout may be changed or gone."""
import functools
import hashlib
import os
import pathlib
import shutil
import sys

from .commands import RUN, succeeds

SYSTEM_PYTHON = "/usr/bin/python3"


@functools.cache
def python() -> str:
    """The user's own Python may be in a home directory, so it serves only where the system's is too old. This package
    therefore keeps to what Debian 12's Python has."""
    is_usable = succeeds(SYSTEM_PYTHON, "-I", "-S", "-c", "import sys; sys.exit(sys.version_info < (3, 11))")
    return SYSTEM_PYTHON if is_usable else os.path.realpath(sys.executable)


@functools.cache
def folder() -> pathlib.Path:
    """Returns the copy's PYTHONPATH. Each version has its own, so no process sees a mixture of two."""
    files = {file.name: file.read_bytes() for file in sorted(pathlib.Path(__file__).parent.glob("*.py"))}
    copy, draft = RUN / f"code-{hashlib.sha256(repr(files).encode()).hexdigest()[:16]}", RUN / "code.new"
    if not copy.exists():
        shutil.rmtree(draft, ignore_errors=True)
        (draft / "local").mkdir(parents=True)
        for name, content in files.items():
            (draft / "local" / name).write_bytes(content)
        draft.rename(copy)
    return copy


def command(module: str) -> list[str]:
    return ["/usr/bin/env", f"PYTHONPATH={folder()}", python(), "-B", "-S", "-m", module]
