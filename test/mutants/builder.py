"""Builds a mutant from the checkout's own build: only its changed files are compiled, and no source file is touched."""
import hashlib
import pathlib
import shlex
import subprocess
import threading
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Compiling and linking take longer than the scenario that catches a mutant.
QUICK_COMPILE = ["-O0", "-g0", "-U_FORTIFY_SOURCE", "-pipe"]
QUICK_LINK = ["-s"]


class Unusable(Exception):
    """The mutant does not apply, does not compile, or cannot be run."""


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


def run(command: list[str]) -> str:
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Unusable("does not compile:\n" + done.stderr[-1500:])
    return done.stdout


class Builder:
    """Takes its commands from the Makefile, so that the project's warnings count. Threads may share it."""

    def __init__(self, variant: str) -> None:
        self.build = f"build/{variant}"
        self.make = ["make", f"VARIANT={variant}", f"{self.build}/sim"]
        recipes = run([*self.make, "--dry-run", "--always-make"]).splitlines()
        self.commands = {line.partition(" -o ")[2].split()[0]: line for line in recipes if " -o " in line}
        self.sources: set[pathlib.Path] = set()
        self.sources_lock = threading.Lock()

    def unchanged(self, jobs: int) -> pathlib.Path:
        """Brings the simulator up to date, and with it the objects and archives that `link` needs."""
        run([*self.make, f"-j{jobs}"])
        return ROOT / self.build / "sim"

    def _command(self, target: str) -> tuple[list[str], list[str]]:
        """Its words before and after `-o target`."""
        words = shlex.split(self.commands[target])
        return words[:words.index("-o")], words[words.index("-o") + 2:]

    def compile(self, changed: dict[str, str], folder: pathlib.Path) -> dict[str, str]:
        """Returns the new objects, by the object that each one replaces."""
        objects: dict[str, str] = {}
        for name, text in changed.items():
            target = f"{self.build}/obj/{name.removesuffix('.c')}.o"
            if target not in self.commands:
                raise Unusable(f"{name} is not a .c file that the simulator is built from")
            # The source's path is a part of the compiler cache's key, so it is the same in every run and clone.
            source = pathlib.Path("build/mutants", hashlib.sha256(text.encode()).hexdigest()[:16], name)
            (ROOT / source).parent.mkdir(parents=True, exist_ok=True)
            with self.sources_lock:  # two mutants may make the same change to a file
                if source not in self.sources:
                    (ROOT / source).write_text(text)
                    self.sources.add(source)
            objects[target] = str(folder / f"{len(objects)}.o")
            run([*self._command(target)[0], *QUICK_COMPILE, "-o", objects[target], str(source)])
        return objects

    def link(self, objects: dict[str, str], folder: pathlib.Path) -> pathlib.Path:
        """The new objects come first, so the linker leaves the ones that they replace in their archives."""
        options, inputs = self._command(f"{self.build}/sim")
        run([*options, *QUICK_LINK, "-o", str(folder / "sim"), *objects.values(),
             *(word for word in inputs if word not in objects)])
        return folder / "sim"
