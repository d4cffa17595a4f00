#!/usr/bin/env python3
"""Runs one list of cases on a cocoon CLI, real or simulated, and prints what it observed as JSON: {case: [fact, ...]}.

It runs on the VM host, in cocoon's environment, and needs only the standard library. It pulls the image and touches only
VMs and snapshots that it creates. Facts hold no ids, paths or times, so that cli_compare.py can compare two hosts."""
import argparse
import contextlib
import http.client
import json
import os
import pathlib
import re
import secrets
import signal
import socket
import subprocess
import tarfile
import tempfile
import threading
import time

# Fields whose value is compared; of the others only the type is.
VALUES = {"state", "stale", "hypervisor", "cpu", "memory", "storage", "image_type", "type", "nics", "description", "version"}
ID_SETS = {"image_blob_ids", "snapshot_ids"}
# What vk-cocoon/runtime/cli_phrases.c looks for in errors, and the causes of the refusals below.
PHRASES = ("vm not found", "snapshot not found", "not found in any backend", "already exists", "already in use by",
           "unknown command", "unknown flag", "unknown shorthand", 'conflist "absent" not found', "is invalid",
           "must be at least", "force required", "not running", "unsafe")
CREATE_FLAGS = "--name --output --network --no-direct-io --cpu-weight --cpu-quota-us --cpu-period-us"
# The commands and flags that vk-cocoon uses.
COMMANDS = {"vm run": f"{CREATE_FLAGS} --cpu --memory --storage --windows --fc --password",
            "vm clone": f"{CREATE_FLAGS} --pull --restore-mode --nics --from-dir",
            "vm exec": "-e -i", "vm logs": "--tail", "vm net": "--nics", "vm reconcile-stale-create": "-o",
            "vm status": "--event --format", "vm hibernate": "--name --description", "vm restore": "--restore-mode",
            "snapshot save": "--name --description", "snapshot export": "-o", "snapshot import": "--name",
            "image pull": "--force", "image import": ""}


def fields(value, path=""):
    name = path.rpartition(".")[2]
    if isinstance(value, dict) and name not in ID_SETS:
        return {fact for key, item in value.items() for fact in fields(item, f"{path}.{key}")}
    if isinstance(value, list):
        return {fact for item in value for fact in fields(item, f"{path}[]")}
    if name == "pid":
        return {f"{path}{'>' if value else '='}0"}
    return {f"{path}={value}" if name in VALUES or value == "" else f"{path}:{type(value).__name__}"}


def query_pty(api_socket):
    with contextlib.ExitStack() as stack:
        handle = os.open(api_socket, os.O_PATH)  # the path may be too long for a socket address
        stack.callback(os.close, handle)
        connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection("localhost")))
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(60)
        connection.sock.connect(f"/proc/self/fd/{handle}")
        connection.request("GET", "/api/v1/vm.info")
        return json.load(connection.getresponse())["config"]["console"]["file"]


class Run:
    def __init__(self, command, image, network, patience, env=None):
        self.command, self.image, self.network, self.patience, self.env = command, image, network, patience, env
        prefix = f"conformance-{secrets.token_hex(4)}"
        self.vm, self.clone, self.saved, self.imported, self.absent = (
            f"{prefix}-{name}" for name in ("vm", "clone", "saved", "imported", "absent"))
        self.tagged = f"{prefix}/template:v1"
        self.facts, self.events = {}, []

    def call(self, *words, **streams):
        defaults = {"stdout": subprocess.PIPE} | ({} if "input" in streams else {"stdin": subprocess.DEVNULL})
        return subprocess.run([*self.command, *words], env=self.env, stderr=subprocess.PIPE, text=True, check=False,
                              timeout=self.patience, **defaults | streams)

    def case(self, name, *words, **streams):
        """Notes the exit code and the phrases of an error."""
        done = self.call(*words, **streams)
        self.facts[name] = {f"exit={done.returncode}"} | {
            f"says {phrase}" for phrase in PHRASES if done.returncode and phrase in done.stderr.lower()}
        return done

    def record(self, name, *words, entry=None):
        """Also notes the fields of the printed record, or of the list's entry with that name."""
        done = self.case(name, *words)
        if done.returncode:
            raise RuntimeError(f"{name}: {done.stderr.strip()}")
        found = json.loads(done.stdout)
        if entry:
            found = next(item for item in found if item.get("config", item)["name"] == entry)
        self.facts[name] |= fields(found)
        return found

    def wait(self, what, probe):
        begun = time.monotonic()
        while not (found := probe()):
            elapsed = time.monotonic() - begun
            if elapsed > self.patience:
                raise RuntimeError(f"{what}: not within {self.patience} s")
            time.sleep(min(0.02 + elapsed / 4, 5))
        return found

    def event(self, name, vm, state=None):
        """Waits for the VM's next event in this state, or for its deletion, and notes how the VM's events began since
        the last call. The stream polls, so the states in between may be missing."""
        def arrived():
            return next((event for event in list(self.events) if event["vm"]["config"]["name"] == vm
                         and (event["vm"]["state"].startswith(state) if state else event["event"] == "DELETED")), None)
        last = self.wait(name, arrived)
        seen = [event for event in self.events[:self.events.index(last) + 1] if event["vm"]["id"] == last["vm"]["id"]]
        for event in seen:
            self.events.remove(event)
        self.facts[name] = ({f"begins with {seen[0]['event']}"} | fields({key: last["vm"][key] for key in ("id", "state", "pid")})
                            if state else {last["event"]})

    def hypervisor(self, name, record):
        """What the node reads beside the CLI."""
        process, pty = pathlib.Path(f"/proc/{record['pid']}"), query_pty(record["socket_path"])
        terminals = set()
        for descriptor in (process / "fdinfo").iterdir():
            with contextlib.suppress(FileNotFoundError):  # the connection of the query
                terminals |= {f"/dev/pts/{n}" for n in re.findall(r"tty-index:\s*(\d+)", descriptor.read_text())}
        self.facts[name] = {f"vm.info names its PTY={pty in terminals}",
                            f"console.sock={pathlib.Path(record['socket_path']).with_name('console.sock').exists()}",
                            f"counts its TAP={record['network_configs'][0]['tap'] + ':' in (process / 'net/dev').read_text()}"}

    def run_words(self, name, *flags, memory="536870912", network=None):
        return ["vm", "run", "--output", "json", "--name", name, "--cpu", "1", "--memory", memory,
                "--network", network or self.network, *flags, self.image]

    def help_texts(self):
        version = self.case("version", "version").stdout
        self.facts["version"].add(f"label={version.split()[0]}")
        for command, flags in COMMANDS.items():
            text = self.case(f"help {command}", *command.split(), "--help").stdout
            if re.search(rf"^Usage:\n  \S+ {command}\b", text, re.M):
                self.facts[f"help {command}"] |= {"exists"} | {
                    flag for flag in flags.split() if re.search(rf"^ +(-\w, )?{flag}[ ,]", text, re.M)}

    def absent_objects(self):
        self.case("unknown command", "absent")
        self.case("unknown flag", "vm", "list", "--absent")
        for command in ("vm inspect", "vm start", "vm rm --force", "vm logs", "vm net --nics 0", "vm clone",
                        "vm hibernate --name x", "vm reconcile-stale-create -o json", "snapshot save", "snapshot inspect",
                        "snapshot rm", "snapshot export -o -", "image inspect"):
            self.case(f"absent: {command}", *command.split(), self.absent)
        self.case("absent: vm exec", "vm", "exec", self.absent, "--", "true")

    def boot(self):
        self.case("pull", "image", "pull", self.image)
        image = self.record("image", "image", "inspect", self.image)
        self.case("image by digest", "image", "inspect", image["id"])
        self.case("run with little memory", *self.run_words(self.absent, memory="536870911"))
        self.case("run with little storage", *self.run_words(self.absent, "--storage", "10000000000"))
        self.case("run with a long name", *self.run_words(self.absent.ljust(64, "x")))
        self.case("run with a quote in the password", *self.run_words(self.absent, "--password", "a'b"))
        self.case("run on an absent network", *self.run_words(self.absent, network="absent"))
        self.record("run", *self.run_words(self.vm, "--password", secrets.token_hex(16)))
        self.event("event of a run", self.vm, "running")
        self.hypervisor("hypervisor", self.record("inspect", "vm", "inspect", self.vm))
        self.record("list", "vm", "list", "-o", "json", entry=self.vm)
        self.case("run with a taken name", *self.run_words(self.vm))
        self.case("start a running VM", "vm", "start", self.vm)
        self.case("remove a running VM", "vm", "rm", self.vm)
        self.case("logs", "vm", "logs", "--tail", "1", self.vm)

    def guest_commands(self):
        self.wait("the guest agent", lambda: self.call("vm", "exec", self.vm, "--", "true").returncode == 0)
        for name, flags, words in (("exec", ["-e", "A=b"], ["echo", "two words"]), ("exec that fails", [], ["sh", "-c", "exit 7"]),
                                   ("input without -i", [], ["cat"]), ("input with -i", ["-i"], ["cat"])):
            streams = {"input": "text"} if words == ["cat"] else {}
            output = self.case(name, "vm", "exec", *flags, self.vm, "--", *words, **streams).stdout
            self.facts[name].add(f"output={output.strip()}")

    def snapshots(self):
        self.case("save", "snapshot", "save", "--name", self.saved, "--description", "two words", self.vm)
        self.case("save with a taken name", "snapshot", "save", "--name", self.saved, self.vm)
        saved = self.record("snapshot", "snapshot", "inspect", self.saved)
        self.record("snapshot list", "snapshot", "list", "-o", "json", entry=self.saved)
        with tempfile.TemporaryFile(buffering=0) as archive:
            self.case("export", "snapshot", "export", self.saved, "-o", "-", stdout=archive)
            archive.seek(0)
            with tarfile.open(fileobj=archive) as files:
                self.facts["export"] |= {f"first={files.getnames()[0]}", *(f"file {name}" for name in files.getnames()),
                                         *fields(json.load(files.extractfile("snapshot.json")))}
            for name, target in (("import", self.imported), ("import with a taken name", self.saved), ("import with a tag", self.tagged)):
                archive.seek(0)
                self.case(name, "snapshot", "import", "--name", target, stdin=archive)
        imported = self.record("imported snapshot", "snapshot", "inspect", self.imported)
        self.facts["imported snapshot"].add(f"keeps its id={imported['id'] == saved['id']}")

    def clones(self):
        printed = self.record("clone", "vm", "clone", "--output", "json", "--name", self.clone, "--pull", self.imported)
        self.event("event of a clone", self.clone, "running")
        record = self.record("inspect a clone", "vm", "inspect", self.clone)
        self.facts["clone"] |= {f"{key} as inspected={printed[key] == record[key]}" for key in ("started_at", "network_configs")}
        self.hypervisor("hypervisor of a clone", record)
        self.case("remove the source of a clone", "snapshot", "rm", self.imported)
        self.case("remove", "vm", "rm", "--force", self.clone)
        self.event("event of a removal", self.clone)

    def crash(self):
        before = self.record("inspect after a save", "vm", "inspect", self.vm)
        if before["state"] != "running" or before["pid"] <= 0:
            raise RuntimeError(f"the VM does not run: {before}")
        os.kill(before["pid"], signal.SIGKILL)
        self.event("event of a crash", self.vm, "stopped")
        self.record("inspect after a crash", "vm", "inspect", self.vm)
        self.record("list after a crash", "vm", "list", "-o", "json", entry=self.vm)
        self.case("save after a crash", "snapshot", "save", "--name", self.absent, self.vm)
        self.case("start", "vm", "start", self.vm)
        self.event("event of a start", self.vm, "running")
        after = json.loads(self.call("vm", "inspect", self.vm).stdout)
        self.facts["start"] |= {f"keeps {key}={before[key] == after[key]}" for key in ("id", "started_at", "network_configs")}

    def follow(self, stream):
        for line in stream:
            self.events.append(json.loads(line))

    def observe(self):
        with subprocess.Popen([*self.command, "vm", "status", "--event", "--format", "json"], env=self.env,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as stream:
            reader = threading.Thread(target=self.follow, args=[stream.stdout], daemon=True)
            reader.start()
            try:
                for group in (self.help_texts, self.absent_objects, self.boot, self.guest_commands, self.snapshots, self.clones, self.crash):
                    group()
            finally:
                stream.terminate()
                reader.join(self.patience)
                for vm in (self.clone, self.vm, self.absent):
                    self.call("vm", "rm", "--force", vm)
                for snapshot in (self.saved, self.imported, self.tagged, self.absent):
                    self.call("snapshot", "rm", snapshot)
        return {name: sorted(facts) for name, facts in self.facts.items()}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--image", required=True, help="an OCI image with cocoon-agent")
    parser.add_argument("--network", required=True, help="a CNI configuration with static addresses")
    parser.add_argument("--patience", type=int, default=120, help="seconds for each step")
    parser.add_argument("command", nargs="+", help="the CLI")
    observed = Run(**vars(parser.parse_args())).observe()
    print("{\n" + ",\n".join(f"{json.dumps(name)}: {json.dumps(facts)}" for name, facts in observed.items()) + "\n}")


if __name__ == "__main__":
    main()
