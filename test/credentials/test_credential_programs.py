"""Ordinary programs in a real VM use keys, also after a pause, a move and a fork, and no key is stored on the way."""
import base64
import concurrent.futures
import json
import secrets
import subprocess
import time

import guest_image
from bench import memory
from cases import expect, expect_in
from claims import cocoonpool, pools_of, warm_sets
from client_cases import Tenant
from cluster import wait
from credential_lab import Lab, egress, eventually, proxy_killed, proxy_pids, served
from https_probe import API, GIT, RELAYED, REMOVED, ROTATED
from key_search import Search
from lab_https import fingerprint
from network_lab import get_router
from oci_layout import push
from qemu_node import Host

SLOW = 900  # seconds for anything in an emulated guest
CHANGE_SECONDS = 90  # within which a rotation or a removal applies
LARGE_MIB, SMALL_MIB = 256, 4
PYTHON = f"""import urllib.request; from pip._vendor import requests
print(urllib.request.urlopen("https://{API}/").read().decode(), requests.get("https://{API}/").text)"""
GIT_SCRIPT = f"""git init -q own; cd own; echo pushed >file; git add file
git -c user.name=a -c user.email=a@example.com commit -qm first; git push -q https://{GIT}/git HEAD:refs/heads/$0
git clone -qb $0 https://{GIT}/git copy; cat copy/file"""
PIP_SCRIPT = f"pip -q --disable-pip-version-check install --no-compile -t . -i https://{GIT}/simple probe; cat probe.py"


def programs(key, upload_mib):
    """{name: (script, output)}. None of them is told about a CA or a key."""
    ours = fingerprint(key)
    return {
        "curl": (f"curl -sS -H 'Authorization: dummy' https://{API}/", ours),
        "curl --http2": (f"curl -sS --http2 -o body -w '%{{http_code}}' -H 'Host: {RELAYED}' https://{API}/denied", "421"),
        "a redirect": (f"curl -sSL https://{API}/redirect/{RELAYED}", fingerprint()),
        "sudo curl": (f"sudo curl -sS https://{API}/", ours),
        f"{upload_mib} MiB": (f"truncate -s {upload_mib}M file; curl -sST file https://{API}/upload", f"{ours} {upload_mib << 20}"),
        "git": (GIT_SCRIPT, "pushed"),
        "pip": (PIP_SCRIPT, "installed"),
        "Python": (f"python3 -c '{PYTHON}'", f"{ours} {ours}"),
        "Node": (f"{guest_image.NODE} --experimental-websocket /opt/client.mjs {API}", f"{ours}\n{ours} hello")}


class Story:
    def __init__(self, case):
        self.case, self.lab, self.user, self.begun = case, Lab(case), Tenant(case), time.monotonic()
        self.mark, self.variable, self.identity = secrets.token_hex(24), secrets.token_hex(24), None
        self.search = Search(key=self.mark, variable=self.variable)
        for _ in range(2):
            self.lab.add_host(host_class=Host, VK_LOG_LEVEL="debug")
        self.pools_key, self.key = self.store("pools", API), self.store("own", API)
        self.rotated, self.removed = self.store("rotated", ROTATED), self.store("removed", REMOVED, "--header=X-Api-Key")
        site = self.lab.site
        site.login = "Basic " + base64.b64encode(f"me:{self.store('git', GIT, '--username=me')}".encode()).decode()
        site.repository = case.cluster.dir / "repository"
        subprocess.run(["git", "init", "-q", "--bare", site.repository], check=True)
        direct = self.lab.outsider(get_router())
        expect("git and pip without a login", [direct.ask(GIT, line=f"GET /{path}") for path in ("git", "simple")], ["401"] * 2)

    def say(self, text):
        print(f"     [{time.monotonic() - self.begun:3.0f} s] {text}\n", end="", flush=True)

    def store(self, name, domain, *flags, is_marked=True):
        """Creates or rotates a Secret with the plugin, and returns its value."""
        value = f"Bearer {secrets.token_hex(4)}{self.mark if is_marked else ''}"
        status, *output = self.user.run("kubectl", "cocoon", "credential", name, f"--domain={domain}", *flags, stdin=value + "\n")
        expect(f"exit status of the plugin, which printed {output}", status, 0)
        self.search.scan("logs", "the plugin", map(str.encode, output))
        return value

    def use_host(self, number):
        for host in self.case.nodes:
            self.case.api.merge(f"/api/v1/nodes/{host.name}", {"spec": {"unschedulable": host is not self.case.nodes[number]}})

    def resident(self, name, *call):
        """Calls guest/resident.py in that set's guest. It must be the process that the pool's guest started."""
        guest = self.case.cluster.guest(self.case.namespace, f"{name}-0")
        with guest.host.machine.connect(guest.address, 7000, timeout=SLOW) as connection, connection.makefile() as stream:
            connection.sendall(json.dumps(call).encode() + b"\n")
            identity, result = json.load(stream)
        self.identity = self.identity or identity
        expect("the resident program", identity, self.identity)
        return result

    def claim(self):
        case, cluster = self.case, self.case.cluster
        image = push(guest_image.layout(cluster.dir / "layout", cluster.authority.roots), f"{cluster.oci_registry}/base:latest")
        self.use_host(0)
        case.apply(cocoonpool(case, template={
            "hibernatePolicy": "release", "egress": egress({API: "pools", GIT: "git", ROTATED: "rotated", REMOVED: "removed"}, RELAYED),
            "agent": {"image": image, "command": ["python3", "/opt/resident.py"], "guestAgentTimeoutSeconds": SLOW,
                      "resources": {"limits": {"cpu": "1", "memory": "512Mi"}}}}))
        pool = f"{pools_of(case)}/pool"
        case.stack.callback(case.api.call, "DELETE", pool)
        wait("the pool is full", SLOW, lambda: case.api.get(pool).get("status", {}).get("readyReplicas"), 1)
        [warm] = warm_sets(case)
        expect("the warm guest", wait("its command", SLOW, lambda: self.resident(warm, "ask"), 1), served(self.pools_key))
        self.lab.add_secret("variable", kind="Opaque", value=self.variable)
        box = self.user.claim(credentials={API: "own"}, secrets=["variable"], timeout=SLOW)
        expect("the first request after the claim", self.resident(warm, "ask"), served(self.key))
        case.api.merge(pool, {"spec": {"replicas": 0}})
        self.say("a claim has replaced the pool's key")
        return box

    def run_programs(self, place, box, upload_mib):
        name, times = box.set_name, []
        for what, (script, output) in programs(self.key, upload_mib).items():
            begun = time.monotonic()
            result = box.run(["sh", "-ec", f"cd $(mktemp -dp ~); {script}", secrets.token_hex(4)], timeout=SLOW)
            expect(f"{what} {place}, with {result.stderr[-2000:]}", (result.exit_code, result.text.strip()), (0, output))
            times.append(f"{what} {time.monotonic() - begun:.0f} s")
        self.lab.expect_checked(lambda path: self.resident(name, "unusual_requests", path), self.key)
        expect("server-sent events", self.resident(name, "events", secrets.token_hex(4)), f"data: {fingerprint(self.key)}\n\ndata: last\n\n")
        self.say(f"{place}: unusual requests, events, {', '.join(times)}")

    def check(self, host, boxes, upload_mib):
        """boxes: by a description. Their programs run while a rotation and a removal take effect."""
        names, old = [box.set_name for box in boxes.values()], self.rotated
        for name in names:
            expect("the host", self.case.placement()[f"{name}-0"], host.name)
            expect("open connections", [self.resident(name, "follow", domain) for domain in (ROTATED, REMOVED)],
                   [served(old), served(self.removed)])
        self.rotated = self.store("rotated", ROTATED, is_marked=False)  # /echo will reveal it
        self.user.api.must("DELETE", f"{self.case.core}/secrets/removed")
        changed = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            runs = [pool.submit(self.run_programs, *item, upload_mib) for item in boxes.items()]
            eventually("the open connections", lambda: [self.resident(n, "history", d)[1:] for n in names for d in (ROTATED, REMOVED)],
                       [[served(self.rotated)], ["503"]] * len(names), CHANGE_SECONDS)
            self.say(f"a rotation and a removal reached open connections after {time.monotonic() - changed:.0f} s")
            self.removed = self.store("removed", REMOVED, "--header=X-Api-Key")
            for run in runs:
                run.result()
        expect("the proxy has never held a large upload", memory(*proxy_pids(host), "VmHWM") < LARGE_MIB / 2, True)
        self.search.scan_processes(host)
        for name in names:
            expect("a server that echoes the header", self.resident(name, "echo", ROTATED), f"200 {self.rotated}")
        with proxy_killed(host):
            for name in names:
                expect_in("without the proxy", self.resident(name, "ask", API, self.lab.address, 443, 5), ("refused", "timeout"))
        eventually("with a new proxy", lambda: {self.resident(name, "ask", REMOVED) for name in names}, {served(self.removed)}, CHANGE_SECONDS)

    def pause(self, box, kind):
        box.pause(timeout=SLOW)
        self.search.scan_snapshot(kind, self.case.cluster, self.case.vm_name(box.pod_name))

    def resume(self, box, host_number):
        self.use_host(host_number)
        box.resume(timeout=SLOW)
        expect("the first request after a resume", self.resident(box.set_name, "ask"), served(self.key))
        self.say(f"resumed on host {host_number + 1}")

    def expect_no_stored_key(self):
        search = self.search
        search.scan_cluster(self.case)
        self.say("searched, in KiB: " + ", ".join(f"{kind} {size >> 10}" for kind, size in search.sizes.items()))
        for name, places in search.places.items():
            self.say(f"the {name} is in: {', '.join(places)}")
        expect(f"places with the key, {search.places['key']}", set(search.places["key"]), {"Secrets"})
        expect("places that lack the variable", {"Secrets", "snapshots", "the fork's snapshot", "hosts' files"} - set(search.places["variable"]), set())


def moves_and_forks(case):
    story = Story(case)
    with story.claim() as box:
        story.check(case.nodes[0], {"after the claim": box}, LARGE_MIB)
        for host_number in (0, 1):
            story.pause(box, "snapshots")
            story.resume(box, host_number)
        with box.fork(timeout=SLOW) as fork:
            expect("the fork's first request", story.resident(fork.set_name, "ask"), served(story.key))
            story.check(case.nodes[1], {"after the move": box, "in the fork": fork}, SMALL_MIB)
            story.pause(fork, "the fork's snapshot")
            story.expect_no_stored_key()
        expect("losses", case.losses(), {})


def snapshots_hold_no_key(case):
    story = Story(case)
    with story.claim() as box, box.fork(timeout=SLOW) as fork:
        expect("the fork's first request", story.resident(fork.set_name, "ask"), served(story.key))
        story.pause(fork, "the fork's snapshot")
        story.pause(box, "snapshots")
        story.expect_no_stored_key()
