"""Commands, as the cluster's administrator runs them in the checkout."""
import json
import os
import pathlib
import subprocess
import tempfile
import time

from cluster import REPO, Mismatch, wait

FOLDER = pathlib.Path("/run/rig")  # in memory, and only inside the rig
SCRIPTS = pathlib.Path(__file__).resolve().parent
PATIENCE = int(os.environ.get("E2E_PATIENCE", "180"))
COMMAND_SECONDS_MAX = 1800
STARTED = time.monotonic()


def say(text):
    print(f"[{time.monotonic() - STARTED:6.1f}s] {text}", flush=True)


class Command:
    """Starts at once, and runs in the background. Its outputs go to files, so it never waits for a reader."""

    def __init__(self, *words):
        self.outputs = [tempfile.TemporaryFile("w+", errors="replace") for _ in range(2)]
        self.process = subprocess.Popen(words, cwd=REPO, text=True, stdin=subprocess.PIPE, stdout=self.outputs[0],
                                        stderr=self.outputs[1])

    def is_running(self):
        return self.process.poll() is None

    def result(self, stdin=""):
        """Waits, and returns the standard output. A failure raises Mismatch with the end of both outputs."""
        try:
            self.process.communicate(stdin, COMMAND_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self.process.kill()
        with self.outputs[0] as out, self.outputs[1] as errors:
            out.seek(0)
            errors.seek(0)
            if status := self.process.wait():
                raise Mismatch(f"{' '.join(map(str, self.process.args))}: exit {status}:\n"
                               f"{out.read()[-3000:]}{errors.read()[-3000:]}")
            return out.read().strip()


def run(*words, stdin=""):
    return Command(*words).result(stdin)


def sh(script):
    return run("sh", "-ec", script)


def get(*words):
    return json.loads(run("kubectl", "get", "-o", "json", *words))


def apply(manifest):
    run("kubectl", "apply", "-f", "-", stdin=json.dumps(manifest))


def until(what, probe):
    """Returns the first true result of probe(). Most probes start kubectl, which is too costly to repeat faster."""
    return wait(what, PATIENCE, probe, 2)
