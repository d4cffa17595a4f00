"""The blocks of the README, the manual and the page on troubleshooting.

`make up-test` runs each sh and python block, unless the line before it is `<!-- tested by FILE -->` or `<!-- not run: REASON -->`.
A text block right after it has lines that it must print, in that order."""
import dataclasses
import pathlib
import re

REPO = pathlib.Path(__file__).resolve().parents[2]
# The recovery drill in troubleshooting expects the set `app` without the checkpoints that the last page adds.
PAGES = ["README.md", *(f"docs/{name}.md" for name in
                        ("quick-start", "concepts", "sandboxes", "recipes", "e2b", "sets", "install", "operate", "security",
                         "reference/troubleshooting", "guarantees"))]
BLOCK = re.compile(r"^(?:<!-- ((?:tested by|not run:) [^\n]*) -->\n)?```(sh|python|ts)\n(.*?)^```\n(?:```text\n(.*?)^```\n)?", re.S | re.M)


@dataclasses.dataclass
class Block:
    place: str
    exemption: str
    language: str
    code: str
    output: str

    def script(self):
        return self.code if self.language == "sh" else f"python3 - << 'END_OF_BLOCK'\n{self.code}END_OF_BLOCK\n"


def blocks(page):
    text = (REPO / page).read_text()
    result = []
    for found in BLOCK.finditer(text):
        before = text[:found.start(3)]
        entry = Block(f"{page}:{len(before.splitlines())}", *found.groups(""))
        # Commands that prepare a host must never run on the test's machine, whether or not they are marked.
        if page == "docs/install.md" or before.rpartition("\n## ")[2].startswith("Install\n"):
            entry.exemption = entry.exemption or "not run: it needs a cluster with a kubelet"
        result.append(entry)
    return result


def block(page, text):
    return next(found.code for found in blocks(page) if text in found.code)


def script(page, text):
    return next(found.script() for found in blocks(page) if text in found.code)


FIRST = block("README.md", "")
HASHES = block("docs/quick-start.md", "hold_memory.py")
QUICK_START = block("docs/quick-start.md", "make up")
