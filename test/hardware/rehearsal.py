#!/usr/bin/env python3
"""Runs `test/run hardware` as the workflow does, but in the namespaces of `make up-test`, and emulated if there is no KVM.
Its data and build/hardware are in a temporary folder, and each case has a new machine."""
import json
import os
import pathlib
import re
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "local"))
import backup  # noqa: E402
import documented  # noqa: E402
from installation import DATA, OUT  # noqa: E402
from machine import Machine, create_outside  # noqa: E402
from report import TIMES  # noqa: E402
from steps import contains  # noqa: E402

from case_runner import Results, choose  # noqa: E402
from scenario import expect  # noqa: E402

BUILD = f"build/{os.environ.get('VARIANT') or 'release'}"
SECRET = "not-for-the-report"


def run_suite(folder, stages, fails=False, allows_emulation=True, before=""):
    """Returns the output and the report."""
    m = Machine(pathlib.Path(tempfile.mkdtemp(dir=folder)), BUILD)
    try:
        m.boot()
        m.run(f"""hostname {SECRET}; cd {m.folder}; mkdir -p upper work {OUT}; mount --bind {folder}/out {OUT}
                  mount -t overlay -o lowerdir={DATA.parent},upperdir=upper,workdir=work overlay {DATA.parent}
                  {before}""")
        with m.start(f"TOKEN={SECRET} ALLOW_EMULATION={int(allows_emulation)} test/run hardware {stages}") as suite:
            output = ""
            for line in suite.stdout:
                print(f"  > {line}", end="", flush=True)  # the prefix keeps a check from counting its results
                output += line
        expect("the suite has failed", bool(suite.returncode), fails)
        m.run(f"test ! -e {DATA}")
    finally:
        m.power_off()
    report = (folder / "out/report.md").read_text()
    contains(output, report)
    expect("private words in the report", [word for word in (SECRET, str(OUT.parent)) if word in report], [])
    return output, report


def without_kvm(folder):
    """It fails before it installs anything; and also if the device exists, but make up emulates."""
    hide = "mkdir /run/dev; cp -ax /dev/. /run/dev; mount --bind /dev/pts /run/dev/pts; rm -f /run/dev/kvm; {} mount --rbind /run/dev /dev"
    for device, cause in (("", "/dev/kvm does not exist"), ("touch /run/dev/kvm;", "the runtime is qemu-tcg")):
        output, report = run_suite(folder, "", fails=True, allows_emulation=False, before=hide.format(device))
        contains(output, f"KVM was not used: {cause}")
        contains(report, "**failed**")
        expect("make up has run", "Cocoon is up" in output, bool(device))


def first_job(folder):
    report = run_suite(folder, "readme large fork restart save times")[1]
    readme = (documented.REPO / "README.md").read_text().partition("| [measured]")[2].partition("\n\n")[0]
    expect("the rows of the README's table", re.findall(r"^\| (.*?) \|", readme, re.M), list(TIMES)[:4])
    expect("rows without figures", [row for row in TIMES if not re.search(rf"{re.escape(row)} \| \d[^n]*\|\n", report)], [])


def second_job(folder):
    if not (folder / "out/snapshot").exists():
        run_suite(folder, "save")
    contains(run_suite(folder, "resume")[1], "resumed with its memory intact")


def other_cpu(folder):
    if not (folder / "out/snapshot").exists():
        run_suite(folder, "save")
    saved = backup.read(folder / "out/snapshot")
    tag, text = backup.snapshot_of(saved)
    manifest = json.loads(text)
    manifest["annotations"][backup.PLATFORM] += ",cpu.OtherVendor-1-1"
    saved["manifests"][tag] = json.dumps(manifest)
    (folder / "out/snapshot" / backup.INDEX).write_text(json.dumps(saved))
    contains(run_suite(folder, "resume")[1], "refused and kept, since this CPU lacks cpu.OtherVendor-1-1")


def main():
    cases, results = choose([without_kvm, first_job, second_job, other_cpu]), Results()
    if os.geteuid():
        sys.exit("the rehearsal needs root")
    if not os.environ.get("REHEARSAL_NAMESPACE"):
        sys.path.append(str(documented.REPO / "packaging"))
        from local.build import missing_parts
        from local.data import Data
        with tempfile.TemporaryDirectory(dir="/var/tmp") as empty:
            missing_parts(Data(empty), BUILD, "", False)  # the machine has no route to download them
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv], dict(os.environ, REHEARSAL_NAMESPACE="1"))
    with create_outside(), tempfile.TemporaryDirectory(prefix="hardware-", dir="/var/tmp") as folder:
        os.mkdir(f"{folder}/out")
        results.run_stages(cases, pathlib.Path(folder))
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
