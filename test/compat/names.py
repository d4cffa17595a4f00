"""Interfaces that are only names: make targets, environment variables, metrics and event reasons."""
import re
from collections.abc import Iterator
from pathlib import Path


def _reference(tree: Path, name: str) -> str:
    """The pages were directly in docs/ before 0.4.0."""
    page = tree / "docs/reference" / name
    return (page if page.exists() else tree / "docs" / name).read_text()


def read_targets(tree: Path) -> set[str]:
    """Those that `make help` lists."""
    return set(re.findall(r"^([a-z0-9-]+):.*## ", (tree / "Makefile").read_text(), re.MULTILINE))


class Variables(set[str]):
    """The public ones: those that are documented, and that a string in the programs names."""

    def __init__(self, in_source: set[str], documented: set[str]) -> None:
        super().__init__(in_source & documented)
        self.in_source = in_source


def variable_breaks(old: Variables, new: Variables) -> Iterator[str]:
    return breaks(old, new.in_source)


def read_variables(tree: Path) -> Variables:
    name = r"([A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+)"
    sources = [*tree.glob("*cocoon*/**/*.[ch]"), *tree.glob("python/cocoon_sandbox/**/*.py"), *tree.glob("packaging/**/*.py")]
    pages = [*tree.glob("docs/*.md"), *tree.glob("docs/reference/*.md")]
    return Variables({found for path in sources for found in re.findall(f'"{name}"', path.read_text())},
                     {found for path in pages for found in re.findall(f"`{name}[`=]", path.read_text())})


def read_observability(tree: Path) -> set[str]:
    """From the reference, which hack/check-observability compares with the source."""
    found, section = set[str](), ""
    for line in _reference(tree, "observability.md").splitlines():
        if line.startswith("## "):
            section = line.split()[1]
        elif line.startswith("| `"):
            cells = line.split("|")[1:]
            for name in re.findall(r"`(\w+)`", cells[0]):
                if section == "Events":
                    found.add(f"event {name}")
                elif section == "Metrics":
                    found.add(f"{cells[1].strip()} {name}")
                    found.update(f"label {label} of {name}" for label in re.findall(r"`(\w+)`", cells[2]))
    return found


def breaks(old: set[str], new: set[str]) -> Iterator[str]:
    return (f"{name}: removed" for name in old - new)
