"""Interfaces that are only names: make targets, environment variables, metrics and event reasons."""
import re
from collections.abc import Iterator
from pathlib import Path

from mentions import Break, word

C_FOLDERS = ("libcocoon-common", "cocoon-operator", "vk-cocoon", "kubectl-cocoon")
VARIABLE = r"([A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+|KUBECONFIG|IMAGE|E2B)"


def read_targets(tree: Path) -> set[str]:
    """Returns the make targets that `hack/help --all` lists."""
    return set(re.findall(r"^([a-z0-9-]+):.*## ", (tree / "Makefile").read_text(), re.MULTILINE))


def target_patterns(name: str) -> list[str]:
    return [r"\bmake(?: [\w=-]+)* " + word(name)]


class Variables(set[str]):
    """The public ones: those that are documented, and that a string in a program names. Each is "NAME in FOLDER",
    since a program that sets a variable must not hide that another no longer reads it."""

    def __init__(self, by_folder: dict[str, set[str]], documented: set[str]) -> None:
        super().__init__(f"{name} in {folder}" for folder, names in by_folder.items() for name in names & documented)
        self.in_source = {f"{name} in {folder}" for folder, names in by_folder.items()
                          for name in names | (by_folder["libcocoon-common"] if folder in C_FOLDERS else set())}


def variable_breaks(old: Variables, new: Variables) -> Iterator[Break]:
    return breaks(old, new.in_source)


def variable_patterns(name: str) -> list[str]:
    return [word(name.split()[0])]


def read_variables(tree: Path) -> Variables:
    def names_in(pattern: str, before: str, after: str) -> set[str]:
        return {found for path in tree.glob(pattern) for found in re.findall(before + VARIABLE + after, path.read_text())}
    by_folder = {folder: names_in(f"{folder}/**/*.[ch]", '"', '"') for folder in C_FOLDERS}
    by_folder["python"] = names_in("python/cocoon_sandbox/**/*.py", '"', '"')
    by_folder["packaging"] = names_in("packaging/**/*.py", r'environ(?:\.get\(|\[)"', '"')  # it sets many others
    return Variables(by_folder, names_in("docs/*.md", "`", "[`=]") | names_in("docs/reference/*.md", "`", "[`=]"))


def read_observability(tree: Path) -> set[str]:
    """From the reference, which is generated from the source."""
    found, section = set[str](), ""
    for line in (tree / "docs/reference/observability.md").read_text().splitlines():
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


def observability_patterns(name: str) -> list[str]:
    """The name is "event REASON", "TYPE METRIC" or "label LABEL of METRIC"."""
    return [word(part) for part in name.split()[1::2]]


def breaks(old: set[str], new: set[str]) -> Iterator[Break]:
    return (Break(name, "removed") for name in old - new)
