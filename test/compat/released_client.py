#!/usr/bin/env python3
"""Runs the last release's client tests against the working tree's client, chart and programs, on simulated guests.
The documents whose examples the tests run are the release's too. test/cluster is today's, because it installs the daemons
as an administrator would after the upgrade steps. In the tests, only CORRECTED is changed.

    released_client.py [SUITE [CASE...]]
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import releases
from releases import REPO

SUITES = ("features", "faults", "forks")  # test/integration/client_*.py
# What is under test, the generator of the client's blocking calls, and the history with the older releases.
FROM_WORKING_TREE = ("build", "charts", "packaging", "python", "hack/python-blocking", ".git")
# Assertions that the next release changes on purpose, with their replacements. Each needs its entry in the changelog.
CORRECTED = {"0.8.0": {
    # The first case needs a cluster before 0.8.0. The operator writes a fork's end, and spells the same time with Z.
    "client_features.py": [(", cluster_without_the_default_policy]", "]"),
                           ('"shutdownTime": (now + hour).isoformat()', '"shutdownTime": f"{now + hour:%FT%TZ}"')],
    # The operator now derives a copy's spec and judges failures. These read the client's private code for that.
    "client_cases.py": [('expect("the reasons that are errors", cocoon_sandbox._objects.ERROR_REASONS, set(', "(set("),
                        ('"_connect", return_value=near', '"_connect", return_value=(near, True)')],
    # A guest now gets variables with a dot in their names.
    "client_exports.py": [("cocoon_sandbox._copies", "cocoon_sandbox._specs"), ('"tls.crt": "skipped"', r'"a\nb": "skipped"')],
    # A download omits a pipe with a warning, names a link that it has not copied, and gives a directory its mode.
    "client_hostile.py": [("info.size = kind, target, size", "info.size, info.mode = kind, target, size, 0o755"),
                          ('entry("./hard", tarfile.LNKTYPE, str(outside / "file")), entry("./pipe", tarfile.FIFOTYPE), ', ""),
                          ("""raised(OSError, "/d'", """, 'raised(Error, "not a regular file", ')],
    "client_effects.py": [(", copies_keep_their_restrictions]", "]"), ("keeps the snapshot's label", "keeps its source's label"),
                          ('"fork", name, "no",', '"fork", name, f"no-{name}",')],
    # No copy starts outside its source's NetworkPolicies any more.
    "client_forks.py": [("from_snapshot_alone, left_policies, ", ""), ("no status.forkTemplate", "after 0.8.0"),
                        (''''"template"}', '"template"}, {"name": "B", "valueFrom": {"secretKeyRef": {"name": "no", "key": "k"}}}'\n''',
                         ''''"snapshotName"', '"envFrom": [{"secretRef": {"name": "no"}}], "snapshotName"'\n''')],
}}


def correct(folder: Path, corrections: dict[str, list[tuple[str, str]]]) -> None:
    for name, replacements in corrections.items():
        text = (folder / name).read_text()
        for old, new in replacements:
            assert text.count(old) == 1, f"the release's {name} must have this once: {old}"
            text = text.replace(old, new)
        (folder / name).write_text(text)


def _site_packages(python: Path) -> Path:
    return next(python.parents[1].glob("lib/python*/site-packages"))


def install_client(directory: Path) -> Path:
    """Returns a Python that has the client installed, as the tests require. Its dependencies stay in the cache."""
    cached = Path(subprocess.check_output([REPO / "hack/python-client"], text=True).strip())
    subprocess.run([cached, "-m", "venv", "--without-pip", directory], check=True)
    python = directory / "bin/python"
    subprocess.run([cached, "-m", "pip", "-q", "--disable-pip-version-check", "install", "--no-deps", "--target",
                    _site_packages(python), REPO / "python"], check=True)
    (_site_packages(python) / "dependencies.pth").write_text(f"{_site_packages(cached)}\n")
    return python


def run_suite(python: Path, script: Path, cases: list[str]) -> tuple[int, int]:
    """Returns the numbers of passed and failed cases, and prints all other output."""
    passed = failed = 0
    with subprocess.Popen([python, script, *cases], cwd=python.parents[1], stdout=subprocess.PIPE, text=True,
                          env=dict(os.environ, OTHER_PYTHON=str(python))) as suite:
        try:
            for line in suite.stdout or ():
                if total := re.fullmatch(r"(\d+) passed, (\d+) failed(?:, \d+ skipped)?\n", line):
                    passed, failed = map(int, total.groups())
                else:
                    print(line, end="", flush=True)
        except KeyboardInterrupt:
            suite.communicate()  # it has got the signal too, and needs its tree to stop its cluster
            raise
    if not failed and (suite.returncode or not passed):
        print(f"FAIL {script.name}: exit status {suite.returncode} after {passed} cases")
        failed = 1
    return passed, failed


def main() -> int:
    suites, version = sys.argv[1:2] or SUITES, releases.versions()[-1]
    if suites[0] not in SUITES:
        sys.exit(f"no such suite: {suites[0]}; choose from {', '.join(SUITES)}")
    os.environ.pop("PYTHONPATH", None)
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # or each client would compile `kubernetes` again
    with tempfile.TemporaryDirectory(prefix="cocoon-released-client-") as directory:
        try:
            tree = releases.export(version, Path(directory, version), *(f":!{name}" for name in FROM_WORKING_TREE))
        except releases.NotInHistory as error:
            print(f"skipped: the client tests of {version}: {error}\n0 passed, 0 failed")
            return 0
        for name in FROM_WORKING_TREE:
            (tree / name).symlink_to(REPO / name)
        shutil.copytree(REPO / "test/cluster", tree / "test/cluster", dirs_exist_ok=True)
        correct(tree / "test/integration", CORRECTED.get(version, {}))
        python = install_client(Path(directory, "client"))
        results = [run_suite(python, tree / f"test/integration/client_{suite}.py", sys.argv[2:]) for suite in suites]
    passed, failed = map(sum, zip(*results, strict=True))
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
