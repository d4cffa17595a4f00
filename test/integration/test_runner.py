#!/usr/bin/env python3
"""hack/check, test/run and case_runner.py: copies of them run tables of shell commands and small suites."""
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
sys.path += [str(REPO / "hack"), str(REPO / "test/cluster")]
from case_runner import run_unittests  # noqa: E402
from checks.budget import BUILD_MINUTES, minutes_of  # noqa: E402
from checks.plan import named_part  # noqa: E402
from checks.schedule import next_step  # noqa: E402
from checks.step import BACKGROUND, Step  # noqa: E402
from checks.suite import Check, Sample, Suite, Timed  # noqa: E402

GOOD = Step("good", "echo 1 passed, 7 failed; echo 3 passed, 0 failed")


SUITE = """import sys, threading
from case_runner import Results, Skipped, choose
def good(): pass
def bad(): raise ValueError("its cause")
def needs_root(): raise Skipped("no root")
def needs_harbor(): raise Skipped("no Harbor", optional=True)
def stuck_in_a_thread():
    def waits_for_ever(): threading.Event().wait()
    threading.Thread(target=waits_for_ever).start()
results = Results()
for case in choose([good, needs_harbor], on_request=[bad, needs_root, stuck_in_a_thread]):
    results.run(case)
sys.exit(results.finish())
"""
SERVER = """import signal, time
signal.signal(signal.SIGTERM, signal.default_int_handler)
try:
    print("started", flush=True)
    for _ in range(1200):  # a signal that arrives just before a sleep is handled only after it
        time.sleep(0.1)
except KeyboardInterrupt:
    time.sleep(1.5)  # a second signal would end it here
    print("stopped")
"""


class Copy(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="cocoon-runner-")))
        shutil.copytree(REPO / "hack/checks", self.root / "hack/checks")
        self.program = shutil.copy(REPO / "hack/check", self.root / "hack")
        (self.root / "test").mkdir()
        for name in ("run", "cluster/case_runner.py"):
            shutil.copy(REPO / "test" / name, self.root / "test")
        (self.root / "test/small.py").write_text(SUITE)
        self.table()
        preflight = self.root / "hack/preflight"
        preflight.write_text('#!/bin/sh\necho "hack/preflight: no $1 here." >&2; exit 1\n')
        preflight.chmod(0o755)

    def table(self, *rows):
        (self.root / "test/suites.py").write_text(f"from checks.suite import Check, Suite\nSUITES = [{', '.join(rows)}]\n")


class Runner(Copy):
    def plan(self, *steps, preparation=()):
        with (self.root / "hack/checks/plan.py").open("a") as plan:
            plan.write(f"named_part = lambda *_: Part({list(preparation)}, {list(steps)})\n")

    def check(self, status, last_line, *words, ci="", continues=""):
        done = subprocess.run([sys.executable, self.program, *words], env=dict(os.environ, CI=ci, CHECK_CONTINUE=continues), text=True,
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

    def test_an_outside_program_is_optional_in_ci(self):
        self.plan(Step("whole", "false", outside=("NO_SUCH_PROGRAM",)), Step("part", f"{sys.executable} test/small.py"))
        output = self.check(0, "1 passed, 0 failed, 2 skipped", ci="true")
        self.assertIn("skipped (optional): whole: set NO_SUCH_PROGRAM", output)
        self.assertIn("skipped (optional): part: needs_harbor: no Harbor", output)

    def test_a_case_that_skips_itself_has_not_passed(self):
        self.plan(Step("step", f"{sys.executable} test/small.py good needs_root"))
        self.check(0, "1 passed, 0 failed, 1 skipped")
        self.check(1, "1 passed, 1 failed", ci="true")

    def test_a_deadline_says_where_the_step_is_and_ends_it(self):
        self.plan(GOOD, Step("hung", f"setsid sleep 600 & echo $! > server; {sys.executable} test/small.py stuck_in_a_thread", deadline=5))
        summary = self.check(1, "4 passed, 1 failed").partition("FAILED: hung: exit status 124")[2]
        for text in ("has not ended within 5 s", "sleep 600", "test/small.py", "in waits_for_ever"):
            self.assertIn(text, summary)
        stat = pathlib.Path(f"/proc/{int((self.root / 'server').read_text())}/stat")
        self.assertFalse(stat.exists() and " Z " not in stat.read_text(), "its server runs on")

    def test_no_test_runs_after_a_failed_build(self):
        self.plan(GOOD, preparation=[Step("build", "false")])
        self.check(1, "0 passed, 1 failed")

    def test_only_a_failure_prints_its_details(self):
        self.plan(Step("quiet", "echo $((6 * 7))nd"), Step("loud", "echo $((6 * 8))th; false"))
        output = self.check(1, "1 passed, 1 failed")
        self.assertRegex(output, r"(?m)^ok +quiet +1 passed")
        self.assertEqual(("42nd" in output, "48th" in output), (False, True))

    def test_it_continues_only_while_the_files_are_the_same(self):
        def runs():
            return [len((self.root / "build" / name).read_text()) for name in ("first", "second")]
        (self.root / ".gitignore").write_text("build/\n__pycache__/\n")
        subprocess.run(["git", "init", "-q"], cwd=self.root, check=True)
        self.plan(Step("first", "echo >> build/first; echo seen > $CC_OBSERVED_LOG"),
                  Step("second", "echo >> build/second; [ -e build/repaired ]"))
        self.check(1, "1 passed, 1 failed")
        (self.root / "build/repaired").touch()
        self.check(0, "2 passed, 0 failed", continues="1")
        self.assertEqual((runs(), (self.root / "build/check/quick/first.observed").read_text()), ([1, 2], "seen\n"))
        self.check(0, "2 passed, 0 failed")
        self.assertEqual(runs(), [2, 3])
        (self.root / "new.c").touch()
        self.assertIn("not run: first second", self.check(1, "0 passed, 2 failed", "--summary", "quick", continues="1"))
        self.check(0, "2 passed, 0 failed", continues="1")
        self.assertEqual(runs(), [3, 4])

    def test_a_repeated_step_is_rebuilt_and_other_logs_stay(self):
        self.plan(GOOD, Step("build-it", "touch built"), Step("it", "rm built", after=("build-it", "good")))
        self.check(0, "5 passed, 0 failed")
        self.check(0, "2 passed, 0 failed", "quick", "it")
        self.assertIn("3 passed", (self.root / "build/check/quick/good.log").read_text())

    def test_summary_fails_for_a_part_that_did_not_end(self):
        self.plan(GOOD)
        self.check(0, "3 passed, 0 failed")
        self.check(0, "3 passed, 0 failed", "--summary", "quick")
        self.assertIn("not run: good", self.check(1, "3 passed, 1 failed", "--summary", "quick", "ci"))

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


class Command(Copy):
    def setUp(self):
        super().setUp()
        self.table(f"""Suite("small", '{sys.executable} test/small.py "$@"', Check.QUICK, 3, "source/", ("touch built",))""",
                   """Suite("small-words", 'printf "[%s]" "$@"; echo', Check.RELEASE, 600, "other/*.c")""",
                   """Suite("one", "echo $1", Check.CI, 1, "")""",
                   """Suite("whole", "echo ran; false", Check.CI, 1, "")""",
                   """Suite("outside", "false", Check.RELEASE, 1, "", outside=("NO_SUCH_PROGRAM",))""",
                   """Suite("unbuilt", "echo ran", Check.CI, 1, "", ("false",))""")

    def run_it(self, status, *words):
        done = subprocess.run([sys.executable, self.root / "test/run", *words], env=dict(os.environ, CI=""), text=True, cwd="/",
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def test_it_prepares_and_runs_chosen_cases(self):
        self.assertTrue(self.run_it(0, "small").endswith("1 passed, 0 failed, 1 skipped\n"))
        self.assertTrue((self.root / "built").exists())
        self.assertIn("ValueError: its cause", self.run_it(1, "small", "bad"))
        self.assertEqual(self.run_it(0, "small_words", "a b", "$(c)"), "[a b][$(c)]\n")
        self.assertNotIn("ran", self.run_it(1, "unbuilt"))

    def test_a_wrong_name_runs_nothing(self):
        self.assertIn("needs_harbor", self.run_it(1, "small", "goo"))
        self.assertIn("try one of: small-words", self.run_it(1, "words"))
        self.assertIn("has no cases", self.run_it(1, "whole", "case"))
        self.assertIn("only one word", self.run_it(1, "one", "first", "second"))
        self.assertIn("names 2", self.run_it(1, "small*", "good"))

    def test_several_suites_all_run(self):
        output = self.run_it(1, "whole,outside,small*")
        self.assertEqual(re.findall(r"^=== (.*)", output, re.M), ["whole", "outside", "small", "small-words"])
        self.assertIn("skipped (optional): outside: set NO_SUCH_PROGRAM", output)
        self.assertTrue(output.endswith("failed: whole\n"))

    def test_a_signal_lets_a_suite_in_a_pipeline_clean_up(self):
        (self.root / "test/server.py").write_text(SERVER)
        self.table(f"""Suite("piped", "true | {sys.executable} test/server.py", Check.CI, 1, "")""")
        for send, number in ((os.kill, signal.SIGTERM), (os.killpg, signal.SIGTERM), (os.killpg, signal.SIGINT)):
            with self.subTest(send=send.__name__, signal=number.name), subprocess.Popen(
                    [sys.executable, self.root / "test/run", "piped"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                    text=True, start_new_session=True) as run:
                self.assertEqual(run.stdout.readline(), "started\n")
                send(run.pid, number)
                self.assertEqual(sorted(run.stdout.read().splitlines()), ["stopped", "test/run: interrupted"])
                self.assertEqual(run.wait(), 1)

    def test_lists(self):
        self.assertRegex(self.run_it(0, "--list"), r"(?m)^outside +~1 s +make check-release +NO_SUCH_PROGRAM")
        self.assertEqual(self.run_it(0, "--list", "small").split(), ["good", "needs_harbor", "bad", "needs_root", "stuck_in_a_thread"])
        self.assertFalse((self.root / "built").exists())

    def test_changed_files_choose_suites(self):
        (self.root / ".gitignore").write_text("build/\nbuilt\n__pycache__/\n")
        for words in (["init", "-q"], ["add", "."], ["commit", "-q", "--no-gpg-sign", "-m", "Test"]):
            subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *words], cwd=self.root, check=True)
        self.assertIn("They concern 0 suites", self.run_it(0, "--changed"))
        self.assertIn("cannot compare", self.run_it(1, "--changed", "no-such-commit"))
        (self.root / "source").mkdir()
        (self.root / "source/new.c").touch()
        self.assertIn("They concern 1 suites", self.run_it(0, "--list", "--changed"))
        self.assertFalse((self.root / "built").exists())
        self.assertTrue(self.run_it(0, "--changed").endswith("1 passed, 0 failed, 1 skipped\n"))


class Plan(unittest.TestCase):
    def test_order(self):
        small, large, idle = Step("small", ""), Step("large", "", 3), Step("idle", "", BACKGROUND)
        late = Step("late", "", after=("large",))
        for waiting, running, slots, expected in [([large, small], [small], 4, large), ([large, small], [small, small], 4, None),
                                                  ([large], [], 2, large), ([large, idle], [large], 4, idle), ([idle], [idle], 4, None),
                                                  ([late, small], [large], 4, small), ([late], [], 4, late)]:
            self.assertEqual(next_step(waiting, running, slots), expected, (waiting, running))

    def test_an_earlier_check_runs_and_counts_only_the_sample(self):
        table = [Suite("large", 'run "$@"', Check.CAMPAIGN, 9000, "", slots=2,
                       samples=(Sample(Check.QUICK, Timed(60), "a b"), Sample(Check.STATIC, 240, variables="SIZE=1")))]
        self.assertEqual([[step.command for step in named_part(name, table).steps] for name in ("quick", "static", "campaign")],
                         [['set -- a b && run "$@"'], ['export SIZE=1 && run "$@"'], ['run "$@"']])
        self.assertEqual([minutes_of([check], table) for check in (Check.QUICK, Check.STATIC, Check.RELEASE)],
                         [1, 2, BUILD_MINUTES[Check.RELEASE]])


if __name__ == "__main__":
    sys.exit(run_unittests(__name__))
