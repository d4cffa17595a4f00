"""Whether the user docs or the changelog mention a name."""
import re
from pathlib import Path
from typing import NamedTuple

USER_DOCS = ("README.md", "docs/*.md", "docs/reference/*.md", "packaging/man/*")


class Break(NamedTuple):
    name: str
    change: str
    argument: str = ""  # of the function `name`, if the change concerns only that


def word(text: str) -> str:
    """A pattern for the whole name: `node.image` does not match `node.image.tag`, nor `--cpu` `--cpu-model`."""
    return rf"(?<![\w-]){re.escape(text)}(?![\w-])" + (r"(?!\.\w)" if "." in text else "")


def has_all(text: str, patterns: list[str]) -> bool:
    return all(re.search(pattern, text) for pattern in patterns)


def user_docs(tree: Path) -> list[str]:
    return [page.read_text() for pattern in USER_DOCS for page in tree.glob(pattern)]


def changelog_code(tree: Path, since: str) -> str:
    """What the sections after that release have in code spans and blocks. A name that is also a word of prose does not count."""
    earlier = sorted(tree.glob("changelogs/*.md"), key=lambda page: list(map(int, page.stem.split("."))), reverse=True)
    later, *rest = re.split(rf"\n##? {re.escape(since)}\n", "\n".join(page.read_text() for page in [tree / "CHANGELOG.md", *earlier]))
    assert rest, f"the changelog has no release {since}"
    return "\n".join(re.findall(r"```.*?```|`[^`]+`", later, re.S))
