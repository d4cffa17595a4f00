"""Counts the handwritten words of docs/, for hack/check-docs.

As for `wc -w`, a word is whatever stands between white space, also in an example or a table, whose bars count too.
Pages that hack/generate-docs writes are left out."""
import re
import subprocess
from collections.abc import Iterator

from reference.markdown import GENERATED, ROOT

# The part, a pattern for the names of its pages, and its budget in words.
PARTS = [("the manual", r"docs/(?!README)[^/]+", 9_500), ("the reference", r"docs/reference/.+", 74_000), ("all of docs/", r".+", 124_000)]
TABLES_PERCENT = 33


def read_pages(commit: str) -> dict[str, str]:
    """The handwritten pages of a commit, or of the working tree if that is empty."""
    def git(*words: str) -> str:
        return subprocess.check_output(["git", *words], cwd=ROOT, text=True)

    if commit:
        names = git("ls-tree", "-r", "--name-only", commit, "docs").splitlines()
        pages = {name: git("show", f"{commit}:{name}") for name in names if name.endswith(".md")}
    else:
        pages = {str(path.relative_to(ROOT)): path.read_text() for path in sorted((ROOT / "docs").rglob("*.md"))}
    return {name: text for name, text in pages.items() if GENERATED not in text}


def words(text: str) -> int:
    return len(text.split())


def words_in_tables(text: str) -> int:
    return words("\n".join(re.findall(r"^ *\|.*", text, re.M)))


def each_page(commit: str = "") -> Iterator[str]:
    for name, text in read_pages(commit).items():
        yield f"{words(text):6} words, {words_in_tables(text):5} in tables: {name}"


def sums(commit: str = "") -> Iterator[str]:
    pages = read_pages(commit)
    for part, pattern, budget in PARTS:
        count = sum(words(text) for name, text in pages.items() if re.fullmatch(pattern, name))
        yield f"handwritten words in {part}: {count:,} (budget {budget:,})"
    reference = "\n".join(text for name, text in pages.items() if name.startswith("docs/reference/"))
    yield f"of those in the reference, in tables: {100 * words_in_tables(reference) / words(reference):.1f} % (budget {TABLES_PERCENT} %)"
