"""The releases' files, from git history."""
import subprocess
from pathlib import Path

REPO = Path(__file__).resolve().parents[2]


class NotInHistory(Exception):
    """The checkout is shallow, or an exported tree."""


def versions(since: str = "0.1.0") -> list[str]:
    """Oldest first."""
    known = subprocess.check_output([REPO / "hack/previous-release", "--list"], text=True).split()
    return known[known.index(since):]


def export(version: str, directory: Path, *pathspecs: str) -> Path:
    """Writes a release's files into a new directory, and returns that."""
    commit = subprocess.check_output([REPO / "hack/previous-release", "--commit", version], text=True).strip()
    if subprocess.run(["git", "cat-file", "-e", commit], cwd=REPO, capture_output=True).returncode:
        raise NotInHistory(f"commit {commit} is not in this checkout; a shallow clone needs git fetch --unshallow")
    directory.mkdir()
    archive = subprocess.check_output(["git", "archive", commit, "--", *pathspecs], cwd=REPO)
    subprocess.run(["tar", "-xC", directory], input=archive, check=True)
    return directory
