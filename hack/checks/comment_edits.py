"""Tells an edit of comments in a C file from an edit of its code, so that clang-tidy and the fuzzers need not run for the former.

As a program, it takes a commit, and copies a list of paths from stdin to stdout without the files that have only such edits."""
import pathlib
import re
import subprocess
import sys

# A string or character literal, which is group 1, or a run of comments and spaces.
_LITERAL_OR_GAP = re.compile(rb"""("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*')|(?:/\*.*?\*/|//(?:\\.|[^\\\n])*|[ \t])+""", re.S)


def code_of(source: bytes) -> list[bytes]:
    """Returns the lines of code. A source with NOLINT keeps its comments, since clang-tidy reads those and counts their lines."""
    if b"NOLINT" in source:
        return source.splitlines()
    lines = _LITERAL_OR_GAP.sub(lambda found: found[1] or b" ", source).splitlines()
    return [line.strip() for before, line in zip([b"", *lines], lines, strict=False) if line.strip() or before.endswith(b"\\")]


def has_same_code(file: str, commit: str) -> bool:
    """False for a file that is not C, or that the commit or the working tree lacks."""
    path = pathlib.Path(file)
    if path.suffix not in (".c", ".h") or not path.is_file():
        return False
    before = subprocess.run(["git", "cat-file", "blob", f"{commit}:{file}"], capture_output=True, check=False)
    return before.returncode == 0 and code_of(before.stdout) == code_of(path.read_bytes())


if __name__ == "__main__":
    sys.stdout.writelines(f"{file}\n" for file in sys.stdin.read().splitlines() if not has_same_code(file, sys.argv[1]))
