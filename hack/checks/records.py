"""What a step leaves beside its log: its result, with the code that it has tested. make check-release continues from these."""
import dataclasses
import hashlib
import json
import os
import pathlib
import subprocess

from .step import Result


def code() -> str:
    """A digest of the checkout's files, committed or not. It is empty without git, and then equals no record's."""
    listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], capture_output=True, check=False)
    digest = hashlib.sha256()
    for name in sorted(filter(os.path.isfile, listed.stdout.split(b"\0"))):
        with open(name, "rb") as file:
            digest.update(name + bytes([0, os.access(name, os.X_OK)]) + hashlib.file_digest(file, "sha256").digest())
    return "" if listed.returncode else digest.hexdigest()


def save(result: Result, logs: pathlib.Path, tested: str) -> None:
    draft = logs / f"{result.name}.new"
    draft.write_text(json.dumps({"code": tested, "result": dataclasses.asdict(result)}))
    draft.replace(logs / f"{result.name}.json")


def load(logs: pathlib.Path, tested: str | None = None) -> list[Result]:
    """The results of all steps that have ended, or only of those that have tested this code."""
    found = [json.loads(path.read_text()) for path in sorted(logs.glob("*.json"))]
    return [Result(**record["result"]) for record in found if tested is None or tested == record["code"] != ""]


def forget(logs: pathlib.Path, kept: set[str]) -> None:
    """Removes the files of all steps but those."""
    for path in logs.glob("*"):
        if path.stem not in kept:
            path.unlink()
