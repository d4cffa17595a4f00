"""A copy of the source tree in which one mutant at a time is applied and built."""
import contextlib
import pathlib
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = ["cocoon-operator", "vk-cocoon", "libcocoon-common", "test/support", "test/sim", "charts/cocoon/crds"]
SUFFIXES = (".c", ".h", ".yaml")
# Every mutant is linked once, and mold does that several times faster.
LINKER = ["LDFLAGS=-pthread -fuse-ld=mold"] if shutil.which("mold") else []


class Unusable(Exception):
    """The mutant does not apply or does not compile."""


def sources() -> list[str]:
    """What the simulator is built from, relative to the root."""
    paths = (path for folder in FOLDERS for path in (ROOT / folder).rglob("*") if path.suffix in SUFFIXES)
    return sorted(str(path.relative_to(ROOT)) for path in paths) + ["Makefile", "vk-cocoon/provider/guest/setup.sh"]


def mutate(mutant: dict[str, Any]) -> dict[str, str]:
    """The new text of each file that the mutant changes. Each text to be replaced must occur exactly once."""
    changed: dict[str, str] = {}
    for name, old, new in mutant["edits"]:
        if not (ROOT / name).is_file():
            raise Unusable(f"stale: there is no file {name}")
        text = changed.get(name) or (ROOT / name).read_text()
        if text.count(old) != 1:
            raise Unusable(f"stale: the text occurs {text.count(old)} times in {name}:\n{old}")
        changed[name] = text.replace(old, new)
    if all(text == (ROOT / name).read_text() for name, text in changed.items()):
        raise Unusable("its edits change nothing")
    return changed


def objects_affected_by(changed: Iterable[str]) -> list[str]:
    """The make targets of the changed C files, and of all that include a changed header, directly or not."""
    affected = set(changed)
    headers = [name for name in affected if name.endswith(".h")]
    includes = {name: re.findall(r'^#include "(.*)"', (ROOT / name).read_text(), re.M)
                for name in (sources() if headers else [])}
    while headers:
        header = headers.pop()
        found = {name for name, included in includes.items()
                 if name not in affected and any(header.endswith("/" + path) for path in included)}
        affected |= found
        headers += [name for name in found if name.endswith(".h")]
    return sorted(f"out/obj/{name[:-2]}.o" for name in affected if name.endswith(".c"))


class Tree:
    """Builds go to its folder `out`. Files that have not changed keep their time, so that make builds little."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        wanted = set(sources())
        for name in wanted:
            self._put(name, (ROOT / name).read_bytes())
        for file in path.rglob("*"):
            relative = file.relative_to(path)
            if file.is_file() and relative.parts[0] != "out" and str(relative) not in wanted:
                file.unlink()

    def _put(self, name: str, content: bytes) -> None:
        target = self.path / name
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)

    @contextlib.contextmanager
    def mutated(self, changed: dict[str, str]) -> Iterator[None]:
        try:
            for name, text in changed.items():
                self._put(name, text.encode())
            yield
        finally:
            for name in changed:
                self._put(name, (ROOT / name).read_bytes())

    def make(self, targets: list[str], jobs: int) -> None:
        """With the project's own Makefile, so that its warnings count."""
        command = ["make", f"-j{jobs}", "BUILD=out", "VARIANT=release", "VERSION=mutant", "REVISION=mutant",
                   "BUILD_TIME=mutant", *LINKER, *targets]
        done = subprocess.run(command, cwd=self.path, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              check=False)
        if done.returncode != 0:
            raise Unusable("does not compile:\n" + done.stdout[-1500:])
