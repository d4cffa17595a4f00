#!/usr/bin/env python3
"""test/suites.py leaves no test or promise out, each check fits its budget, and the checks of what has changed choose well."""
import collections
import os
import pathlib
import re
import subprocess
import sys
import unittest

REPO = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(REPO / name) for name in ("hack", "test", "test/cluster")]
from case_runner import run_unittests  # noqa: E402
from checks import budget, changes, comment_edits, plan  # noqa: E402
from checks.suite import Check  # noqa: E402
from suites import ONLY_IN_CAMPAIGNS, PROMISES, SUITES, TOOLS  # noqa: E402

os.chdir(REPO)
FILES = [name for name in subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], text=True)
         .split("\0") if os.path.isfile(name)]
TEST_FILES = [name for name in FILES if name.startswith("test/") and "/corpus/" not in name]
NAMED = {*(name for suite in SUITES for name in suite.files()), *(f"test/{name}" for name in TOOLS)}


def is_program(name):
    return os.access(name, os.X_OK) or name.endswith(".py") and re.search(r"^if __name__ ==", pathlib.Path(name).read_text(), re.M)


def has_case(suite, case):
    files = changes.own_files(suite.files())
    return any(re.search(rf"^ *def {case}\(", pathlib.Path(name).read_text(), re.M) for name in files if name.endswith(".py"))


def is_in_ci(suite, case):
    parts = filter(None, map(suite.in_check, (Check.STATIC, Check.QUICK, Check.CI)))
    return any(not part.cases or case in part.cases for part in parts)


def guards_of(promises):
    """Yields (promise, suite, case). The case is empty if the whole suite is meant."""
    suites = {suite.name: suite for suite in SUITES}
    for promise, guards in promises.items():
        for name, _, case in (guard.partition(":") for guard in guards.split(" ")):
            yield promise, suites[name], case


def chosen_for(file):
    return {suite.name: suite for suite in changes.affected(SUITES, [file])}


class Table(unittest.TestCase):
    def test_each_program_has_a_row(self):
        self.assertEqual([name for name in TEST_FILES if is_program(name) and name not in NAMED], [],
                         "add a row to SUITES in test/suites.py, or name it in TOOLS if it is no suite")

    def test_each_python_file_is_used(self):
        used = changes.own_files(NAMED) | {"test/suites.py"}
        self.assertEqual([name for name in TEST_FILES if name.endswith(".py") and name not in used], [],
                         "no suite uses these; add a row to SUITES in test/suites.py, or import them in a suite")

    def test_rows_name_what_exists(self):
        self.assertEqual(sorted(NAMED - set(FILES)), [])
        names = collections.Counter(suite.name for suite in SUITES)
        self.assertEqual([name for name, count in names.items() if count > 1 or not re.fullmatch(r"[a-z0-9.-]+", name)], [])
        self.assertEqual([other for suite in SUITES for other in suite.after if other not in names], [])
        subjects = {subject for suite in SUITES for subject in suite.subjects.split()}
        self.assertEqual([subject for subject in sorted(subjects) if not changes.matching(subject, FILES)], [], "subjects without a file")

    def test_programs_can_be_started(self):
        started = {name for suite in SUITES for name in re.findall(r"(?:^|^(?:\w+=\S* )+)(test/\S+)", suite.command)}
        self.assertEqual(sorted(name for name in started if not os.access(name, os.X_OK)), [], "run chmod +x")
        self.assertEqual(sorted(name for name in started if not pathlib.Path(name).read_bytes().startswith(b"#!")), [],
                         "the first line must name the interpreter")

    def test_each_check_runs_its_suites_once(self):
        self.assertEqual(set(Check) - set(plan.PARTS.values()), {Check.BENCH, Check.ALONE})
        for name, check in plan.PARTS.items():
            steps = plan.named_part(name, SUITES).steps
            grouped = [word.partition(":")[0].replace("_", "-")
                       for step in steps if step.name.startswith("suites-") for word in step.command.split()[1:]]
            ran = collections.Counter([step.name for step in steps] + grouped)
            self.assertEqual([suite.name for suite in SUITES if ran[suite.name] != bool(suite.in_check(check))], [], name)
            self.assertEqual(max(ran.values()), 1, name)

    def test_a_background_step_may_wait_for_all_the_others(self):
        for name in ("quick", "ci", "release"):
            others = sum(suite.seconds for suite in plan.suites_of(plan.PARTS[name], SUITES))
            steps = plan.named_part(name, SUITES).steps
            self.assertEqual([step.name for step in steps if not step.slots and step.deadline < others], [])

    def test_each_check_fits_its_budget(self):
        for checks, limit in budget.LIMITS.items():
            self.assertLessEqual(budget.minutes_of(checks, SUITES), limit, f"move cases from {checks[-1].value} to the next check")

    def test_a_sample_has_cases_of_its_suite_and_runs_before_it(self):
        order = list(Check)
        samples = [(suite, sample) for suite in SUITES for sample in suite.samples]
        self.assertEqual([f"{suite.name}:{case}" for suite, sample in samples for case in sample.cases.split() if not has_case(suite, case)], [])
        for suite, sample in samples:
            self.assertLess(order.index(sample.check), order.index(suite.check), suite.name)
            self.assertTrue(suite.takes_cases() if sample.cases else sample.variables, suite.name)

    def test_each_promise_has_cases_in_ci(self):
        for document, promises in PROMISES.items():
            self.assertIn(document, FILES)
            for promise, suite, case in guards_of(promises):
                self.assertTrue(not case or has_case(suite, case), f"{promise}: {suite.name} has no case {case}")
                self.assertTrue(is_in_ci(suite, case), f"{promise}: CI does not run {suite.name} {case}")

    def test_each_test_file_runs_before_a_release(self):
        parts = [part for check in (Check.STATIC, Check.QUICK, Check.CI, Check.RELEASE) for part in plan.suites_of(check, SUITES)]
        programs = {suite.program() for suite in SUITES if suite.check == Check.CAMPAIGN} & set(TEST_FILES)
        left = programs - {part.program() for part in parts}
        # These files have cases that one program collects. The suite e2b runs each list QUICK.
        named = "|".join(word for part in parts for word in (*part.cases, *part.command.split()) if word.isidentifier())
        left |= {name for name in TEST_FILES if re.match(r"test/(credentials/test_|e2b/cases_)", name)
                 and not re.search(rf"^def ({named})\(case|^(CASES = )?QUICK = ", pathlib.Path(name).read_text(), re.M)}
        self.assertEqual(left, {f"test/{name}" for names in ONLY_IN_CAMPAIGNS.values() for name in names.split()},
                         "give its suite a sample; ONLY_IN_CAMPAIGNS in test/suites.py lists exactly the files that can have none")

    def test_make_bench_runs_the_benchmarks(self):
        self.assertEqual([suite.name for suite in SUITES if suite.name.startswith("bench") != (suite.check == Check.BENCH)], [])
        usual = re.findall(r"^USUAL_BENCHES := (.*)", pathlib.Path("Makefile").read_text(), re.M)[0].split(",")
        self.assertLessEqual(sum(suite.seconds for suite in SUITES if suite.name in usual), 30 * 60)

    def test_the_benchmarks_can_be_imported(self):
        """No check runs them. Those that need the client's environment, or that start when imported, are left out."""
        files = [found[1] for suite in SUITES if (found := re.match(r"python3 (test/\S+/bench\w*\.py)", suite.command))]
        guarded = [file for file in map(pathlib.Path, files) if "\nif __name__ ==" in file.read_text()]
        self.assertLessEqual({"bench", "bench_scale", "bench_network", "bench_credentials", "bench_drain"}, {file.stem for file in guarded})
        for file in guarded:
            done = subprocess.run([sys.executable, "-B", "-c", f"import {file.stem}"], cwd=file.parent, check=False,
                                  capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_make_targets_name_suites(self):
        names = re.findall(r"\btest/run '?([a-z][\w.,*-]*)", pathlib.Path("Makefile").read_text())
        self.assertLessEqual({"up", "demo", "kvm"}, set(names))
        self.assertEqual([name for name in ",".join(names).split(",")
                          if not any(re.fullmatch(name.replace("*", ".*"), suite.name) for suite in SUITES)], [])

    def test_make_help_is_short(self):
        text = subprocess.check_output(["hack/help"], text=True)
        self.assertEqual(len(re.findall(r"^  \S", text, re.M)), 12)
        self.assertIn("hack/help --all", text)


class Changes(unittest.TestCase):
    def test_the_overlays_concern_the_oracle_and_the_endurance_test(self):
        self.assertLessEqual({"oracle", "endurance", "unit"}, set(chosen_for("vk-cocoon/programs/qemu/machine/qcow2.c")))

    def test_the_plugin_concerns_no_vm(self):
        for file in changes.matching("kubectl-cocoon/*main.c", FILES) + changes.matching("kubectl-cocoon/doctor/", FILES)[:1]:
            chosen = chosen_for(file)
            self.assertIn("plugin", chosen)
            self.assertEqual([name for name, suite in chosen.items() if suite.needs == "vms" or name == "kvm"], [])

    def test_a_module_concerns_the_suites_that_use_it(self):
        self.assertLessEqual({"e2b", "e2b-all"}, set(chosen_for("test/e2b/cases_keys.py")))
        self.assertIn("client", chosen_for("test/integration/client_hostile.py"))
        self.assertNotIn("network", chosen_for("test/e2b/cases_keys.py"))


class CommentEdits(unittest.TestCase):
    def test_only_comments_and_their_spacing_are_ignored(self):
        for is_same, before, after in [
                (True, b"int a; /* it's old */\nint b;", b"/* New\n * text. */\nint a;\n\nint  b; // more"),
                (True, b"""char q = '"'; /* a */ char *s = "x";""", b"""char q = '"'; /* b */ char *s = "x";"""),
                (False, b"/* a */ int a; /* b */", b"/* a */ int b; /* b */"),
                (False, b'f("/* a */");', b'f("/* b */");'),
                (False, b'f("\\" // a");', b'f("\\" // b");'),
                (False, b'f("a b");', b'f("a  b");'),
                (False, b"#define A \\\n\nint a;", b"#define A \\\nint a;"),
                (False, b"f(); /* NOLINT */", b"f();")]:
            self.assertEqual(comment_edits.code_of(before) == comment_edits.code_of(after), is_same, (before, after))

    def test_a_file_that_cannot_be_compared_has_changed(self):
        for file, commit in [("README.md", "HEAD"), ("absent.c", "HEAD"), ("libcocoon-common/base/text.c", "0" * 40)]:
            self.assertFalse(comment_edits.has_same_code(file, commit), file)


if __name__ == "__main__":
    sys.exit(run_unittests(__name__))
