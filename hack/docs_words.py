"""Counts the handwritten words of docs/, for hack/check-docs.

As for `wc -w`, a word is whatever stands between white space, also in an example or a table, whose bars count too.
Pages that hack/generate-docs writes are left out."""
import re
import subprocess

from reference.markdown import GENERATED, ROOT, TABLE

# The handwritten words of release 0.7.0. The docs must have fewer.
BUDGET = 135_750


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


def of_each_page(commit: str = "") -> dict[str, int]:
    return {name: len(re.sub(TABLE, "", text).split()) for name, text in read_pages(commit).items()}


def summary(counts: dict[str, int]) -> str:
    return f"handwritten words in docs/: {sum(counts.values()):,} (budget: fewer than release 0.7.0's {BUDGET:,})"
