#!/usr/bin/env python3
"""Runs the tests of E2B's own repositories, unchanged, on real guests, and reports the results by folder.

A first pass with an invalid key finds the tests that need a server; only those count. The files of all suites then run
in one seeded order, until the time is over. Default time limits are lengthened here, in upstream_plugin.py and in
upstream_timers.mjs. Base images of templates are stand-ins: they all are the image of the pool `base`.
Outcomes and messages are kept in build/e2b-tests-SUITE.json; delete it for another checkout."""
import argparse
import collections
import json
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import time
from xml.etree import ElementTree

import harness

import interpreter
import upstream_hub
from cases import PATIENCE, SET, cocoonset, cocoonsnapshot, expect
from claims import is_claim_ready, pools_of
from cluster import REPO, wait

SURVEY_SECONDS = 20 * 60
# Files that test the SDK against mocks, some of which expect E2B's domain.
MOCKED = re.compile(r"config_?propagation|client_lifecycle|/(iam|networkTransform|abortSignal|rpcHeaders|"
                    r"lifecycleRequest|egressProxy|http2|urls|in.?flight|validateApiKey)\.test", re.I)
# Their guests would call hosts on the internet, so they never get a guest.
INTERNET = re.compile(r"internet_?access\.|network\.(py|test\.ts)::(?!.*(public_?traffic|mask_?request))", re.I)
# The interpreter's image has kernels for Python and Bash, and no systemd. The lists of contexts expect JavaScript's.
OTHER_IMAGE = re.compile(r"systemd|list.contexts|esm imports|top-level await|"
                         r"(?<![a-z.])(js|ts|r|java|javascript|typescript)(?![a-z])", re.I)
OUTCOMES = ("passed", "failed", "needs the internet", "needs another image", "not run")


class Python:
    folder, seconds = "packages/python-sdk", 120
    patterns = ("*sync/api_*/test_*.py", "*sync/sandbox_*/**/test_*.py", "shared/git/test_*.py")

    def command(self, options, tests, report):
        return ["env", f"PYTHONPATH={REPO}/test/e2b", options.python, "-m", "pytest", "-q", "--tb=native",
                "--no-summary", "-p", "no:cacheprovider", "-p", "upstream_plugin", f"--timeout={self.seconds}",
                f"--junitxml={report}", f"--numprocesses={options.jobs if options.jobs > 1 else 0}", *tests]

    @staticmethod
    def name(entry):
        module, *classes = re.split(r"\.(?=Test)", entry.get("classname"))
        return "::".join([f"{module.replace('.', '/')}.py", *classes, entry.get("name")])


class JavaScript:
    folder, seconds, flags = "packages/js-sdk", 120, ["--project=unit", "--no-isolate"]
    patterns = ("api/*.test.ts", "sandbox/**/*.test.ts")

    def command(self, options, tests, report):
        files, _, names = zip(*(test.partition("::") for test in tests), strict=True)
        pattern = "|".join(re.escape(name.replace(" > ", " ")) for name in names)
        return ["env", f"NODE_OPTIONS=--import={REPO}/test/e2b/upstream_timers.mjs", "node_modules/.bin/vitest", "run",
                *self.flags, f"--maxWorkers={options.jobs}", "--silent=true",
                f"--testTimeout={self.seconds * 1000}", "--reporter=junit", f"--outputFile={report}",
                *([f"--testNamePattern=^({pattern})$"] if all(names) else []), *sorted(set(files))]

    @staticmethod
    def name(entry):
        return f"{entry.get('classname')}::{entry.get('name')}"


class PythonTemplates(Python):
    seconds, patterns = 720, ("*sync/template_*/**/test_*.py",)


class JavaScriptTemplates(JavaScript):
    seconds, flags, patterns = 720, ["--project=template"], ("template/*.test.ts", "template/methods/*.test.ts")


class PythonCells(Python):
    folder, seconds, patterns = "python", 480, ("*/**/test_*.py",)


class JavaScriptCells(JavaScript):
    folder, seconds, flags = "js", 480, []
    patterns = ("*.test.ts", "charts/*.test.ts", "env_vars/*.test.ts", "images/*.test.ts")


SUITES = {"python": Python, "javascript": JavaScript, "python-templates": PythonTemplates,
          "javascript-templates": JavaScriptTemplates, "python-cells": PythonCells, "javascript-cells": JavaScriptCells}


def file_of(test):
    return test.partition("::")[0]


def folder_of(test):
    return re.sub("_a?sync$", "", file_of(test).split("/")[-2])


class Suite:
    def __init__(self, options, checkout, name):
        self.options, self.name, self.language = options, name, SUITES[name]()
        self.root = pathlib.Path(checkout, self.language.folder).resolve()
        self.record = REPO / f"build/e2b-tests-{name}.json"
        self.results = json.loads(self.record.read_text()) if self.record.exists() else {}

    def execute(self, tests, environment, deadline):
        """Yields the name and result of each test, unless the deadline passes first."""
        report = self.record.with_suffix(".xml")
        report.unlink(missing_ok=True)
        with subprocess.Popen(self.language.command(self.options, tests, report), cwd=self.root, env=environment,
                              stdin=subprocess.DEVNULL, start_new_session=True) as process:
            try:
                process.wait(deadline - time.monotonic())
            except subprocess.TimeoutExpired:
                return
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
        for entry in ElementTree.parse(report).iter("testcase"):
            problems = [child for child in entry if child.tag in ("failure", "error")]
            if entry.find("skipped") is None:
                yield self.language.name(entry), {
                    "outcome": "failed" if problems else "passed", "seconds": float(entry.get("time")),
                    "message": " ".join(problem.get("message", "") for problem in problems),
                    "trace": "".join(problem.text or "" for problem in problems)}

    def survey(self, environment):
        files = sorted(str(file.relative_to(self.root)) for pattern in self.language.patterns
                       for file in self.root.glob(f"tests/{pattern}") if not MOCKED.search(str(file)))
        expect(f"{self.root} has tests", bool(files), True)
        print("With an invalid key, to find the tests that need a server:", flush=True)
        invalid = environment | {"E2B_API_KEY": "e2b_" + "0" * 40}
        for test, result in self.execute(files, invalid, time.monotonic() + SURVEY_SECONDS):
            if result["outcome"] == "failed":
                self.results[test] = {"outcome": (
                    "needs the internet" if INTERNET.search(test) else
                    "needs another image" if self.name.endswith("-cells") and OTHER_IMAGE.search(test) else "not run")}

    def choose(self, environment):
        """The tests to run, as a list for each file."""
        if not self.results:
            self.survey(environment)
        wanted = ("failed", "not run", *(() if self.options.failed else ("passed",)))
        files = collections.defaultdict(list)
        for test, result in sorted(self.results.items()):
            if result["outcome"] in wanted and re.search(self.options.only, test):
                files[file_of(test)].append(test)
                self.results[test] = {"outcome": "not run"}
        return list(files.values())

    def run(self, tests, environment, deadline):
        print(f"{self.name}: {file_of(tests[0])}: {len(tests)} tests", flush=True)
        self.results |= {test: result for test, result in self.execute(tests, environment, deadline) if test in tests}
        self.record.write_text(json.dumps(self.results, indent=1))

    def report(self):
        counts = collections.defaultdict(collections.Counter)
        for test, result in self.results.items():
            counts[folder_of(test)][result["outcome"]] += 1
            if result["outcome"] == "failed":
                print(f"{test}\n    {' '.join(result['message'].split())[:200]}")
        print(f"\n{self.name}\n{'folder':10}", *OUTCOMES, sep="  ")
        for folder, count in [*sorted(counts.items()), ("all", sum(counts.values(), collections.Counter()))]:
            print(f"{folder:10}", *(f"{count[outcome]:{len(outcome)}}" for outcome in OUTCOMES), sep="  ")


def run_in_seeded_order(suites, options, environment):
    files = [(suite, tests) for suite in suites for tests in suite.choose(environment)]
    random.Random(options.seed).shuffle(files)
    deadline = time.monotonic() + options.minutes * 60
    for suite, tests in files:
        if time.monotonic() < deadline:
            suite.run(tests, environment, deadline)
    for suite in suites:
        suite.report()


def fill_from_snapshot(case, name, replicas, annotations):
    path, boot = f"{pools_of(case)}/{name}", f"{name}-boot"
    spec = case.api.get(path)["spec"]["template"]["spec"]
    case.apply(cocoonset(boot) | {"spec": spec})
    wait(f"{boot} is Ready", 15 * PATIENCE, lambda: is_claim_ready(case.api.get(f"{case.sets}/{boot}")))
    case.kubectl("exec", f"{boot}-0", "--", "bash", "-lc", "python3 -c pass; git --version")
    case.apply(cocoonsnapshot(boot, boot))
    case.kubectl("wait", f"cocoonsnapshot/{boot}", "--for=condition=Ready", "--timeout=280s")
    case.delete(name=boot)
    annotations = {**annotations, SET + "boot-snapshot": json.dumps({"name": boot, "spec": spec})}
    case.api.merge(path, {"metadata": {"annotations": annotations}, "spec": {"replicas": replicas}})


def start_pools(case, names):
    """Those that the suites of these names need, with boot snapshots and the snapshot settings of make up."""
    case.add_node()
    if any(name.endswith("-cells") for name in names):
        interpreter.create_pool(case)
        fill_from_snapshot(case, interpreter.POOL.name, 1, {})
    if all(name.endswith("-cells") for name in names):
        return harness.Tenant(case)
    tenant, builds = harness.start(case, nodes=0, replicas=0), any(name.endswith("-templates") for name in names)
    if builds:
        case.stack.callback(upstream_hub.start(case.cluster.dir / "hub").kill)
    allowed = {"images": ["docker.io/", f"{case.cluster.source_address}/"], "maxCpuCount": 8, "maxMemoryMB": 8192}
    fill_from_snapshot(case, "base", 2, {interpreter.pool.BUILDS: json.dumps(allowed)} if builds else {})
    tenant.allow_ports()
    return tenant


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pairs", nargs="+", metavar="CHECKOUT SUITE",
                        help=f"a suite is one of {', '.join(SUITES)}. The last two are in E2B's repository "
                             "code-interpreter, and the others in E2B. For JavaScript, a checkout needs its node_modules")
    parser.add_argument("--python", default="python3",
                        help="has the Python SDKs' dependencies, and pytest with its plugins asyncio, timeout and xdist")
    parser.add_argument("--only", default="", help="a regular expression for FILE::TEST")
    parser.add_argument("--jobs", type=int, default=1, help="tests at a time")
    parser.add_argument("--failed", action="store_true", help="leave out the tests that passed in their last run")
    parser.add_argument("--seed", type=int, default=1, help="of the files' order")
    parser.add_argument("--minutes", type=float, default=90, help="for the tests of all suites together")
    options = parser.parse_args()
    checkouts, names = options.pairs[::2], options.pairs[1::2]
    if len(checkouts) != len(names) or set(names) - set(SUITES):
        parser.error(f"give each checkout one of the suites {', '.join(SUITES)}")
    suites = [Suite(options, checkout, name) for checkout, name in zip(checkouts, names, strict=True)]
    if any(name.endswith("-cells") for name in names):
        interpreter.layout()
    harness.enter(real=True)

    def upstream_report(case):
        run_in_seeded_order(suites, options, start_pools(case, names).environment())
    del sys.argv[1:]
    harness.run([upstream_report], real=True)


if __name__ == "__main__":
    main()
