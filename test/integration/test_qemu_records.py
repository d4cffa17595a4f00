#!/usr/bin/env python3
"""cocoon-qemu takes over the snapshots' records that 0.6.0 and 0.7.0 named ID.layered, also when it is killed meanwhile. It
needs no guest."""
import itertools
import json
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import Results, choose

PROGRAM = pathlib.Path(__file__).resolve().parents[2] / "build" / os.environ.get("VARIANT", "release") / "cocoon-qemu"
ONLY_COPY, REPLACED, NEWER, BESIDE_A_FAILED_SAVE, FAILED_SAVE = (letter * 26 for letter in "ABCDE")
RECORDS = {f"{ONLY_COPY}.layered": {"name": "only"}, f"{REPLACED}.layered": {"name": "twice"}, f"{NEWER}.json": {"name": "twice"},
           f"{BESIDE_A_FAILED_SAVE}.layered": {"name": "again"}, f"{FAILED_SAVE}.json": {"name": "again", "pending": True}}
KEPT = {ONLY_COPY: "only", NEWER: "twice", BESIDE_A_FAILED_SAVE: "again"}


def store(root):
    (root / "qemu/snapshots").mkdir(parents=True)
    for file, record in RECORDS.items():
        identity = file.partition(".")[0]
        (root / "qemu/snapshots" / file).write_text(json.dumps({"id": identity, **record}))
        (root / "snapshot/localfile" / identity).mkdir(parents=True)
        (root / "snapshot/localfile" / identity / "memory").write_text(identity)
    return root


def run(root, *words, before=()):
    return subprocess.run([*before, PROGRAM, *words], env=dict(os.environ, COCOON_ROOT_DIR=str(root)), text=True,
                          capture_output=True, check=False)


def expect_migrated(root):
    listed = run(root, "snapshot", "list", "-o", "json")
    assert {record["id"]: record["name"] for record in json.loads(listed.stdout)} == KEPT, listed
    assert json.loads(run(root, "snapshot", "inspect", "twice").stdout)["id"] == NEWER
    assert run(root, "gc").returncode == 0
    assert {path.name for path in (root / "qemu/snapshots").iterdir() if path.suffix in (".json", ".layered")} == {
        f"{identity}.json" for identity in KEPT}
    assert {path.read_text() for path in root.glob("snapshot/localfile/*/memory")} == set(KEPT)


def only_a_replaced_snapshot_is_dropped(folder):
    expect_migrated(store(folder / "plain"))


def a_killed_migration_continues(folder):
    for call in ("rename", "unlink"):
        for count in itertools.count(1):
            root = store(folder / f"{call}-{count}")
            result = run(root, "snapshot", "list", "-o", "json",
                         before=("strace", "-o", "/dev/null", "-e", f"inject=/^{call}:signal=KILL:when={count}"))
            expect_migrated(root)
            if result.returncode == 0:
                assert count > 1, f"no {call} was interrupted"
                break
            assert count < 10, result


def a_damaged_record_stops_no_vm(folder):
    for damaged in (f"{ONLY_COPY}.layered", f"{NEWER}.json"):
        root = store(folder / damaged)
        (root / "qemu/snapshots" / damaged).write_text("{")
        result = run(root, "vm", "list", "-o", "json")
        assert result.returncode == 0, result
        assert (root / "qemu/snapshots" / damaged).with_suffix(".json").read_text() == "{"


def main():
    results = Results()
    with tempfile.TemporaryDirectory() as name:
        for case in choose([only_a_replaced_snapshot_is_dropped, a_killed_migration_continues, a_damaged_record_stops_no_vm]):
            results.run(case, pathlib.Path(name))
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
