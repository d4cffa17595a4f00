"""The blocks of the documents that `make up-test` runs."""
import pathlib
import re

REPO = pathlib.Path(__file__).resolve().parents[2]


def block(document, text):
    return next(found for found in re.findall(r"```sh\n(.*?)```", (REPO / document).read_text(), re.S) if text in found)


FIRST = block("README.md", "")
HASHES = block("README.md", "hold_memory.py")
QUICK_START = block("docs/quick-start.md", "make up")
