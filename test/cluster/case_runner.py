"""Chooses a suite's cases, runs them, and prints the lines that hack/checks/step.py reads. It needs no cluster.

    results = Results()
    for case in choose([first, second]):
        results.run(case, argument)
    sys.exit(results.finish())

A case is a function. It fails by raising an exception, and skips itself by raising Skipped."""
import faulthandler
import signal
import sys
import time
import traceback
import unittest

faulthandler.register(signal.SIGUSR1, sys.__stderr__)  # at a step's deadline, its supervisor asks where the threads are


class Skipped(Exception):
    """This machine, user or checkout cannot run the case. In CI that is a failure, unless the case is optional,
    as one that needs an outside program is."""

    def __init__(self, reason, optional=False):
        super().__init__(reason)
        self.optional = optional


def name_of(case):
    return case if isinstance(case, str) else case.__name__


def choose(cases, on_request=(), words=None):
    """Returns the functions or strings that the command line names, in its order, or else all of `cases`.
    Exits after `--list`, and at an unknown name. A program that has options of its own passes the other `words`."""
    known, words = {name_of(case): case for case in (*cases, *on_request)}, sys.argv[1:] if words is None else words
    if "--list" in words:
        print(*known, sep="\n")
        sys.exit(0)
    if unknown := [word for word in words if word not in known]:
        sys.exit(f"no such case: {', '.join(unknown)}. The cases are:\n  " + "\n  ".join(known))
    return [known[word] for word in words] or list(cases)


def say(text):
    print(text + "\n", end="", flush=True)  # one write, since cases run in threads


class Results:
    def __init__(self):
        self.passed, self.failed, self.skipped = [], [], []

    def run(self, case, *arguments, name=None, describe=str):
        """Returns False if the case failed. describe() then adds to the traceback."""
        name, begun = name or case.__name__, time.monotonic()
        try:
            case(*arguments)
        except Skipped as skipped:
            self.skip(name, skipped)
        except Exception:
            self.fail(name, traceback.format_exc() + describe())
            return False
        else:
            self.passed.append(name)
            say(f"ok   {name} ({time.monotonic() - begun:.0f} s)")
        return True

    def run_stages(self, stages, *arguments, describe=str):
        """Stops at the first failure, since each stage depends on those before it."""
        return all(self.run(stage, *arguments, describe=describe) for stage in stages)

    def fail(self, name, details):
        self.failed.append(name)
        say(f"FAIL {name}\n{details}")

    def skip(self, name, skipped):
        self.skipped.append(name)
        say(f"skipped{' (optional)' * skipped.optional}: {name}: {skipped}")

    def check_exits(self, statuses):
        """statuses: what Cluster.stop() returns."""
        if any(statuses.values()):
            self.fail("exit statuses of the daemons", str(statuses))

    def finish(self):
        """Prints the totals, and returns the exit status. A suite without a result fails."""
        say(f"{len(self.passed)} passed, {len(self.failed)} failed" + (f", {len(self.skipped)} skipped" if self.skipped else ""))
        return int(bool(self.failed) or not (self.passed or self.skipped))


def run_on(cluster, cases, set_up=None, are_stages=False):
    """Starts the servers, runs the cases, stops all, and returns the exit status. set_up(cluster) starts the daemons, and returns
    the cases' argument. Without it, they get the cluster."""
    results = Results()
    try:
        cluster.start_servers()
        subject = set_up(cluster) if set_up else cluster.start_daemons() or cluster
        for case in cases:
            if not results.run(case, subject, describe=cluster.logs_tail) and are_stages:
                break
    except Exception:
        results.fail("set-up", traceback.format_exc() + cluster.logs_tail())
    finally:
        results.check_exits(cluster.stop(remove=not results.failed))
    if results.failed:
        say(f"logs: {cluster.dir}")
    return results.finish()


def skip_suite(name, skipped):
    """Returns the exit status."""
    results = Results()
    results.skip(name, skipped)
    return results.finish()


def run_unittests(module):
    """Runs the methods of a module's unittest classes as cases, and returns the exit status."""
    def run(test):
        outcome = unittest.TestResult()
        outcome.buffer = True
        unittest.TestSuite([test]).run(outcome)
        if not outcome.wasSuccessful():
            raise AssertionError("".join(f"\n{which}\n{text}" for which, text in outcome.failures + outcome.errors))
        if outcome.skipped:
            raise Skipped(outcome.skipped[0][1])
    tests = {test.id().partition(".")[2]: test
             for group in unittest.defaultTestLoader.loadTestsFromModule(sys.modules[module]) for test in group}
    results = Results()
    for name in choose(tests):
        results.run(run, tests[name], name=name)
    return results.finish()
