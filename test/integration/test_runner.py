#!/usr/bin/env python3
"""hack/check: a copy runs plans of shell commands, and the real plan must leave no suite out. Arguments are those of unittest."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

REPO = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(REPO / "hack"))
from checks.schedule import next_step  # noqa: E402
from checks.step import BACKGROUND, Step  # noqa: E402

GOOD = Step("good", "echo 1 passed, 7 failed; echo 3 passed, 0 failed")


class Runner(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="cocoon-runner-")))
        shutil.copytree(REPO / "hack/checks", self.root / "hack/checks")
        self.program = shutil.copy(REPO / "hack/check", self.root / "hack")
        preflight = self.root / "hack/preflight"
        preflight.write_text('#!/bin/sh\necho "hack/preflight: no $1 here." >&2; exit 1\n')
        preflight.chmod(0o755)

    def plan(self, *steps, preparation=()):
        with (self.root / "hack/checks/plan.py").open("a") as plan:
            plan.write(f"PARTS['quick'] = lambda: Part({list(preparation)}, {list(steps)})\n")

    def check(self, status, last_line, *words, ci=""):
        done = subprocess.run([sys.executable, self.program, *words], env=dict(os.environ, CI=ci), text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300)
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]), (status, last_line), done.stdout)
        return done.stdout

    def test_a_suite_that_cannot_run_fails(self):
        (self.root / "new.py").touch()
        self.plan(GOOD, Step("new", "./new.py"), Step("absent", "./absent.py"))
        output = self.check(1, "3 passed, 2 failed")
        self.assertIn("FAILED: new: exit status 126", output)
        self.assertIn("FAILED: absent: exit status 127", output)

    def test_both_the_status_and_the_totals_count(self):
        self.plan(Step("killed", "echo 2 passed, 0 failed; kill -9 $$"), Step("careless", "echo 0 passed, 4 failed"),
                  Step("empty", "echo 0 passed, 0 failed"), Step("silent", "true"))
        self.check(1, "3 passed, 6 failed")

    def test_skips_are_named_and_fail_in_ci(self):
        self.plan(GOOD, Step("vm", "false", needs="vms"), Step("part", "echo skipped: a case: it needs root"),
                  Step("slow", "echo left out: on purpose"))
        output = self.check(0, "3 passed, 0 failed, 2 skipped")
        self.assertEqual(output.splitlines()[-4:-1],
                         ["left out: slow: on purpose", "skipped: vm: no vms here.", "skipped: part: a case: it needs root"])
        self.check(1, "3 passed, 2 failed", ci="true")
        self.check(0, "3 passed, 0 failed", "quick", "good", "slow", ci="true")
        self.check(1, "0 passed, 0 failed, 1 skipped", "quick", "vm")

    def test_no_test_runs_after_a_failed_build(self):
        self.plan(GOOD, preparation=[Step("build", "false")])
        self.check(1, "0 passed, 1 failed")

    def test_a_repeated_step_is_rebuilt_and_other_logs_stay(self):
        self.plan(GOOD, Step("build-it", "touch built"), Step("it", "rm built", after=("build-it", "good")))
        self.check(0, "5 passed, 0 failed")
        self.check(0, "2 passed, 0 failed", "quick", "it")
        self.assertIn("3 passed", (self.root / "build/check/quick/good.log").read_text())

    def test_summary_fails_for_a_part_that_did_not_end(self):
        self.plan(GOOD)
        self.check(0, "3 passed, 0 failed")
        self.check(0, "3 passed, 0 failed", "--summary", "quick")
        self.check(1, "3 passed, 1 failed", "--summary", "quick", "ci")

    def test_cpu_time_includes_detached_servers(self):
        (self.root / "server.py").write_text("import time\nwhile time.process_time() < 1: pass\n")
        self.plan(Step("step", f"pid=$(setsid {sys.executable} server.py >&2 & echo $!); while kill -0 $pid; do sleep 0.3; done"))
        self.assertRegex(self.check(0, "1 passed, 0 failed"), r", [1-9] s of CPU")

    def test_an_interrupt_lets_steps_clean_up(self):
        self.plan(Step("step", "trap 'sleep 0.2; touch clean; exit 1' INT; echo at $((6 * 7)); touch begun; for _ in {1..600}; do sleep 0.1; done"))
        with subprocess.Popen([sys.executable, self.program], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as runner:
            while runner.poll() is None and not (self.root / "begun").exists():
                time.sleep(0.05)
            runner.send_signal(signal.SIGTERM)
            self.assertIn(b"at 42", runner.stdout.read())
        self.assertEqual((runner.returncode, (self.root / "clean").exists()), (1, True))


class Plan(unittest.TestCase):
    def test_order(self):
        small, large, idle = Step("small", ""), Step("large", "", 3), Step("idle", "", BACKGROUND)
        late = Step("late", "", after=("large",))
        for waiting, running, slots, expected in [([large, small], [small], 4, large), ([large, small], [small, small], 4, None),
                                                  ([large], [], 2, large), ([large, idle], [large], 4, idle), ([idle], [idle], 4, None),
                                                  ([late, small], [large], 4, small), ([late], [], 4, late)]:
            self.assertEqual(next_step(waiting, running, slots), expected, (waiting, running))

    def test_each_suite_runs_once_or_is_named_as_left_out(self):
        suites = sorted(path.stem.removeprefix("test_") for path in (REPO / "test/integration").glob("test_*"))
        for part in ("long", "ci", "release"):
            listed = "".join(subprocess.check_output([sys.executable, REPO / "hack/check", "--list", name], text=True)
                             for name in ("quick", part))
            found = re.findall(r"^test_(\w+) +test/integration/test_\1\.py", listed, re.M)
            found += " ".join(re.findall(r"together\.py (.*)", listed)).split()
            found += re.findall(r"test_(\w+)", " ".join(re.findall(r"left out: (.*)", listed))) if part == "ci" else []
            self.assertEqual(sorted(found), suites, part)


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    failed = len(result.failures + result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(bool(failed))
