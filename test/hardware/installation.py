"""The test's own installation of `make up` on this machine, which it uses only as a user does.

test/run may have started the test in the Debian 13 root, whose Python lacks the client. Commands leave that
root, since a user's shell is outside it. Of the machine's folders, the test itself sees /proc, /sys, /run and the checkout."""
import json
import os
import pathlib
import subprocess
import sys

REPO = pathlib.Path(__file__).resolve().parents[2]
OUT = REPO / "build/hardware"
DATA = pathlib.Path("/var/lib/cocoon-hardware-test")
AS_ROOT = ["sudo"] if os.geteuid() else []
OUTSIDE = list(filter(os.path.exists, ["/usr/local/sbin/outside"]))  # of hack/root/enter
TRAIT = "platform.cocoonstack.io/"
ALLOWS_EMULATION = os.environ.get("ALLOW_EMULATION") == "1"


class Mismatch(Exception):
    pass


def expect(what, found, wanted):
    if found != wanted:
        raise Mismatch(f"{what}: expected {wanted!r}, got {found!r}")


def on_machine(*words):
    """The output of a command that succeeds."""
    return subprocess.check_output([*OUTSIDE, *words], cwd=REPO, text=True)


class Installation:
    def __init__(self, report):
        self.report, self.is_up, self.was_started = report, False, False
        # MAKEFLAGS could name the user's own data directory, which must never be deleted.
        self.env = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "IMAGE", "E2B")}
        self.env["COCOON_DATA"] = str(DATA)

    def run(self, script):
        """Prints the output as it arrives, and returns it."""
        self.was_started, lines = True, []
        with subprocess.Popen([*OUTSIDE, "bash", "-ec", script], cwd=REPO, env=self.env, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, text=True, errors="replace") as process:
            for line in process.stdout:
                print(f"     {line}", end="", flush=True)
                lines.append(line)
        expect(f"the exit status of {script}", process.returncode, 0)
        return "".join(lines)

    def shell(self, script, stdin=""):
        """With the variables of `make env`. Returns the standard output, and does not print it."""
        return subprocess.run([*OUTSIDE, "bash", "-ec", f'variables=$(make -s env); eval "$variables"\n{script}'], cwd=REPO,
                              env=self.env, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()

    def client(self, *words):
        """Calls a function of client_calls.py, and returns its result."""
        return json.loads(self.shell(f"python3 -B test/hardware/client_calls.py {' '.join(words)}"))

    def get(self, words):
        return json.loads(self.shell(f"kubectl get {words} -o json"))

    def create(self, manifest):
        self.shell("kubectl create -f -", json.dumps(manifest))

    def state(self):
        return json.loads(on_machine("cat", DATA / "cocoon-local.json"))

    def has_tracked_writes(self):
        """By the mark that cocoon-qemu leaves beside a guest's disk, which only root can see."""
        return bool(subprocess.check_output([*AS_ROOT, "find", f"{DATA}/vms/run/qemu", "-name", "writes-tracked"], text=True))

    def node_traits(self):
        """With their values. `runtime` names what new guests use."""
        labels = self.get("node local")["metadata"]["labels"]
        return {name.removeprefix(TRAIT): value for name, value in labels.items() if name.startswith(TRAIT)}

    def agent_metrics(self):
        """Only root can reach the agent's metrics port."""
        code = ("import http.client as h, sys; c = h.HTTPConnection(sys.argv[1]); "
                "c.request('GET', '/metrics', headers={'Authorization': 'Bearer ' + input()}); print(c.getresponse().read().decode())")
        token = self.shell("kubectl config view --raw -o 'jsonpath={.users[0].user.token}'")
        text = subprocess.check_output([*AS_ROOT, sys.executable, "-Ic", code, f"127.0.0.1:{self.state()['ports']['metrics']}"],
                                       input=token, text=True)
        return {name: float(value) for name, value in (line.rsplit(" ", 1) for line in text.splitlines() if line[:1].isalpha())}

    def agent_peak_mib(self):
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            try:
                if (process / "cmdline").read_bytes().startswith(f"{DATA}/bin/vk-cocoon\0--kubeconfig".encode()):
                    return int((process / "status").read_text().partition("VmHWM:")[2].split()[0]) / 1024
            except OSError:  # it has ended
                continue
        raise Mismatch("the node agent does not run")

    def print_logs(self):
        if self.was_started:
            logs = [DATA / f"logs/{name}.log" for name in ("vk-cocoon", "cocoon-operator")]
            subprocess.run([*AS_ROOT, *OUTSIDE, "tail", "-n", "40", *logs], cwd=REPO, check=False)
