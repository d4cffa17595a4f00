#!/usr/bin/env python3
"""Edits a copy of 0.7.0, and checks that interfaces.py reports exactly the breaks. A release never changes, so these
edits cannot become stale."""
import pathlib
import sys
import tempfile
from pathlib import Path

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import interfaces
import releases
from case_runner import Results, Skipped, choose, skip_suite

VERSION = "0.7.0"
CLIENT, CRD = "python/cocoon_sandbox/", "charts/cocoon/crds/cocoonsnapshots.yaml"
SCHEMA, PLUGIN, SPEC = "charts/cocoon/values.schema.json", "kubectl-cocoon/args/arguments.c", "CocoonSnapshot/v1.spec"
# Only code in the sections after the release announces a change.
CHANGELOG = f"""# Changelog

## Unreleased

- `make demo`, `node.orphanPolicy`, `node.cloudImagePassword.more`, `VK_NFT_BIN`, `kubectl cocoon doctor --back-to-go`, the event
  `GaveWay` and `build(keep_processes=)` are removed. This sentence does not remove LATE_WRITE_WAIT, nor `write()` its arguments.

## {VERSION}

- `make up`
"""

# File, text, its replacement, and the start of each report. An edit without a report is compatible, or concerns
# a name that the user docs do not show or that the changelog names.
EDITS: dict[str, list[tuple[str, ...]]] = {
    "python": [
        (CLIENT + "_files.py", " in_place: bool = False,", "", "cocoon_sandbox.aio.Sandbox.write: argument in_place removed"),
        (CLIENT + "_sandbox.py", "columns: int, *,", "*, columns: int,",
         "cocoon_sandbox.Process.resize: argument columns lost its position"),
        (CLIENT + "_sandbox.py", "wait: bool = True", "wait: bool = False", "cocoon_sandbox.Process.read: default of wait"),
        (CLIENT + "aio.py", "attach(name: str,", "attach(name: str, more,", "cocoon_sandbox.aio.attach: argument more is now"),
        (CLIENT + "aio.py", "sandboxes(*,", "sandboxes(*, added=None,"),
        (CLIENT + "aio.py", "async def delete", "def delete", "cocoon_sandbox.aio.Sandbox.delete: changed from coroutine"),
        (CLIENT + "_errors.py", "(CommandError, OSError)", "(CommandError)", "cocoon_sandbox.FileError.<base OSError>: removed"),
        (CLIENT + "_errors.py", "self.reason = reason", "pass", "cocoon_sandbox.ConditionError.reason: removed"),
        (CLIENT + "aio.py", "keep_processes: bool", "added: bool"),
        (CLIENT + "__init__.py", "claim, create", "create", "cocoon_sandbox.claim: removed")],
    "flags": [
        ("cocoon-operator/options.c", '{"kubeconfig",', '{"added",', "cocoon-operator --kubeconfig: removed"),
        ("cocoon-operator/activator/options.c", '{"--hold-timeout"', '{"--added"', "cocoon-operator activator --hold-timeout:"),
        ("cocoon-operator/apply_crds.c", '"--check"', '"--added"', "cocoon-operator apply-crds --check:"),
        ("cocoon-operator/start.c", '"guard"', '"added"', "cocoon-operator guard:"),
        ("vk-cocoon/main.c", '"--version"', '"--added"', "vk-cocoon --version:"),
        (PLUGIN, """{"selector", 'l',""", '{"added",', "kubectl-cocoon --selector:", "kubectl-cocoon -l:"),
        (PLUGIN, '"unused" :', '"added" :', "kubectl-cocoon image unused:"),
        ("python/pyproject.toml", "\nmcp =", "\nadded =", "pip install cocoon-sandbox[mcp]:"),
        (PLUGIN, '{"back-to-go",', '{"added",'),
        (PLUGIN, '{"ls",', '{"added",', "kubectl-cocoon ls:"),
        ("vk-cocoon/programs/qemu/cli/commands.c", 'SWITCH("--force"', 'SWITCH("--added"', "cocoon-qemu vm rm --force:"),
        ("vk-cocoon/programs/qemu/main.c", '"--cpu",', '"--added",', "cocoon-qemu vm clone --cpu:"),
        ("vk-cocoon/programs/host/main.c", '"mtu",', '"added",'),
        ("vk-cocoon/programs/guest/main.c", '{"trim",', '{"added",'),
        ("vk-cocoon/programs/image/main.c", '"merge"', '"added"'),
        (CLIENT + "integrations/e2b/cli.py", '"--listen",', '"--added",'),
        (CLIENT + "integrations/e2b/cli.py", '("revoke-key",', '("added",',
         *(f"cocoon-sandbox-e2b revoke-key{rest}:" for rest in ("", " name", " -n", " [-n]"))),
        (CLIENT + "integrations/mcp.py", '"--cpu",', '"--cpu", required=True,', "cocoon-sandbox-mcp [--cpu]:")],
    "chart_values": [
        (SCHEMA, '"caConfigMap"', '"added"', "values.registry.caConfigMap: removed"),
        ("charts/cocoon/values.yaml", "\nimagePullSecrets:", "\nadded:", "values.imagePullSecrets: removed from values.yaml"),
        (SCHEMA, '"orphanPolicy"', '"added"'),
        (SCHEMA, '"cloudImagePassword"', '"added2"', "values.node.cloudImagePassword: removed"),
        (SCHEMA, '"minLength": 1', '"minLength": 2', "values.registry.url: minLength narrowed from 1 to 2"),
        (SCHEMA, '"global": {', '"global": {"additionalProperties": false,', "values.global: no longer accepts other keys"),
        (SCHEMA, '"required": [', '"required": ["crds", "more",', "values: now requires more")],
    "crd_fields": [
        (CRD, "ttlSecondsAfterFinished:", "added:", SPEC + ".ttlSecondsAfterFinished: removed"),
        (CRD, "- source\n", "- source\n            - added\n", SPEC + ": now requires added"),
        (CRD, "- Pod\n", "- Added\n", SPEC + ".source.kind: no longer accepts Pod"),
        (CRD, "string\n                    minLength", "integer\n                    minLength",
         SPEC + ".source.name: no longer accepts the type string"),
        (CRD, "maxLength: 253", "maxLength: 300"),
        (CRD, "- csnap", "- added", "CocoonSnapshot/v1 name csnap: removed")],
    "make_targets": [("Makefile", "\nup:", "\nadded:", "up: removed"), ("Makefile", "\ndemo:", "\nadded:"),
                     ("Makefile", "\nsoak:", "\nadded:")],
    "variables": [("cocoon-operator/options.c", '"LATE_WRITE_WAIT"', "NULL", "LATE_WRITE_WAIT in cocoon-operator: removed"),
                  ("vk-cocoon/network/guest_options.c", '"VK_NFT_BIN"', "NULL"),
                  ("vk-cocoon/options.c", '"VK_NODE_IP"', "NULL", "VK_NODE_IP in vk-cocoon: removed")],  # make up still sets it
    "metrics_and_events": [
        ("docs/reference/observability.md", "| `GaveWay`", "| `Added`"),
        ("docs/reference/observability.md", "| `SuspendTimedOut`", "| `Added`", "event SuspendTimedOut: removed"),
        ("docs/reference/observability.md", "lifecycle_total` | counter | `op`,", "lifecycle_total` | gauge |",
         "counter cocoon_vk_pod_lifecycle_total: removed", "label op of cocoon_vk_pod_lifecycle_total: removed")],
}


def reports_its_breaks(interface: str, release: Path, copy: Path) -> None:
    interfaces.require_tools(interface)
    wanted, originals = [], dict[str, str]()
    for name, old, new, *reports in EDITS[interface]:
        text = (copy / name).read_text()
        assert old in text, f"{name} lacks {old!r}"
        originals.setdefault(name, text)
        (copy / name).write_text(text.replace(old, new, 1))
        wanted += reports
    lines = []
    try:
        interfaces.check(interface, {VERSION: release}, copy)
    except interfaces.Broken as broken:
        lines = str(broken).strip().splitlines()
    finally:
        for name, text in originals.items():
            (copy / name).write_text(text)
    is_reported = wanted and len(lines) == len(wanted) and all(map(str.startswith, lines, sorted(wanted), strict=True))
    assert is_reported, "\n".join(["expected:", *sorted(wanted), "got:", *lines])


def main() -> int:
    chosen, results = choose(interfaces.INTERFACES), Results()
    with tempfile.TemporaryDirectory(prefix="cocoon-interfaces-") as directory:
        try:
            release, copy = (releases.export(VERSION, Path(directory, name), ":!test") for name in ("release", "copy"))
        except releases.NotInHistory as error:
            return skip_suite("the tests of interfaces.py", Skipped(error))
        (copy / "CHANGELOG.md").write_text(CHANGELOG)
        for interface in chosen:
            results.run(reports_its_breaks, interface, release, copy, name=interface)
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
