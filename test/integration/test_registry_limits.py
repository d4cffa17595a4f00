#!/usr/bin/env python3
"""What hosted registries limit and charge for: the rate of requests, and downloads. Words on the command line choose cases."""
import email.utils
import json
import math
import os
import pathlib
import re
import sys
import threading
import time
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, Case, SharedCluster, cocoonset, expect, expect_in, run_suite
from cluster import enter_namespace, wait
from imitated_registries import Front, TokenRegistry, error
from test_incremental import damage_first_pack, expect_data, memory_of, resume, start_with_data
from test_named_snapshots import EVERY_10S, await_checkpoint, checkpoints

THROTTLED_SECONDS = 60


class Metered(TokenRegistry):
    """Counts the bytes that it serves. From a given upload on, it refuses all requests about some repositories for a minute,
    also at its token service. It asks for a delay in seconds, by a date on a clock that is a day behind, or not at all.
    While `stalls_agents` is set, it asks vk-cocoon to wait for four minutes."""

    def __init__(self, front):
        super().__init__(front)
        self.lock = threading.Lock()
        self.prefix, self.uploads_left, self.until = "", math.inf, 0.0
        self.refused, self.downloaded, self.stalls_agents = 0, 0, False

    def handle(self, request):
        with self.lock:
            if self.stalls_agents and "vk-cocoon" in request.headers.get("User-Agent", ""):
                self.refused += 1
                return error(429, "TOOMANYREQUESTS", {"Retry-After": 240})
            self.uploads_left -= request.command == "PATCH"
            if self.uploads_left == 0:
                self.uploads_left, self.until = math.inf, time.monotonic() + THROTTLED_SECONDS
            left = math.ceil(self.until - time.monotonic())
            if left > 0 and self.prefix in urllib.parse.unquote(request.path):
                self.refused += 1
                now = time.time() - 86400
                dates = {name: email.utils.formatdate(at, usegmt=True) for name, at in (("Date", now), ("Retry-After", now + left))}
                return error(429, "TOOMANYREQUESTS", ({"Retry-After": left}, dates, {})[self.refused % 3])
        reply = super().handle(request)
        with self.lock:
            self.downloaded += len(reply.body)
        return reply


class MeteredCluster(SharedCluster):
    def start_daemons(self):
        front = Front(self, "127.0.0.1")
        self.meter = front.registry = Metered(front)
        self.oci_registry = f"{front.host}/cocoon"
        self.env["DOCKER_AUTH_CONFIG"] = json.dumps(self.meter.docker_config())
        super().start_daemons()


def throttled_drain(case):
    meter, home = case.cluster.meter, case.add_node(VK_PRE_COPY_SECONDS="0")
    guests = case.start(*(cocoonset(f"guest{number}") for number in range(20)))
    away = case.add_node()
    meter.prefix, meter.uploads_left, began = f"/vk-{case.namespace}-", 20, time.monotonic()
    waits = []

    def start_a_neighbour():
        with Case(case.cluster, "neighbour") as other:
            other.add_node()
            wait("the registry throttles", PATIENCE, lambda: meter.refused > 5)
            asked = time.monotonic()
            other.start(cocoonset())
            waits.append((time.monotonic() - asked, time.monotonic() < meter.until))
            other.delete()
    neighbour = threading.Thread(target=start_a_neighbour)
    neighbour.start()
    try:
        case.drain(home)
    finally:
        neighbour.join()
    seconds = time.monotonic() - began
    for name in guests:
        case.await_running_on(away, name.removesuffix("-0"))
    case.expect_kept(guests)
    results = re.findall(r'^cocoon_vk_hibernate_total\{(.*)\} ([1-9]\d*)$', case.cluster.metrics(home), re.M)
    failed = [result for result in results if 'result="ok"' not in result[0]]
    print(f"{len(guests)} guests drained in {seconds:.0f} s; the registry refused {meter.refused} requests in {THROTTLED_SECONDS} s; "
          f"{len(failed)} pauses failed; another namespace's set started in {waits[0][0]:.1f} s")
    expect("the steps of the hibernates", (failed, {count for _, count in results}), ([], {"20"}))
    expect("the neighbour ran while the registry throttled", waits[0][1], True)


def throttled_shutdown(case):
    """The hibernate waits for the registry before it has saved its guest."""
    meter, node = case.cluster.meter, case.add_node(VK_HIBERNATE_ON_SHUTDOWN="always")
    guests, refused = case.start(cocoonset()), meter.refused
    meter.stalls_agents = True
    try:
        case.edit(suspend=True)
        wait("the hibernate is throttled", PATIENCE, lambda: meter.refused > refused)
        expect("exit status", node.vk.stop(), 0)
    finally:
        meter.stalls_agents = False
    expect_in("the agent's log", "all guests are hibernated", node.vk.log.read_text())
    node.vk.start()
    case.await_phase("Suspended")
    resume(case, node)
    case.expect_kept(guests)


def downloads_of_three_checkpoints(case):
    """Measures the downloads as a multiple of the snapshot's size. The agent is restarted first, so it has not read the
    base yet."""
    node, meter = case.add_node(), case.cluster.meter
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release"))
    with memory_of(case).open("ab") as memory:
        memory.write(os.urandom(32 << 20))
    case.edit(checkpoints={**EVERY_10S, "interval": "720h"})
    await_checkpoint(case, 1)
    size = sum(layer["size"] for layer in case.cluster.manifest(case.vm_name(), checkpoints(case)[1]["tag"])[0]["layers"])
    expect("exit status", node.vk.stop(), 0)
    node.vk.start()
    meter.downloaded = 0
    case.edit(checkpoints=EVERY_10S)
    await_checkpoint(case, 4)
    case.edit(checkpoints={"interval": "720h"})
    print(f"three checkpoints downloaded {meter.downloaded} bytes, {meter.downloaded / size:.2f} times the snapshot's {size}")
    return meter.downloaded / size, node, guests, data


def checkpoints_read_daily(case):
    share, node, guests, data = downloads_of_three_checkpoints(case)
    expect("only the first reads the snapshot", 0.9 < share < 1.2, True)
    # The hibernate removes the VM, so it must not trust what the checkpoints have read.
    damage_first_pack(case, "base")
    case.suspend()
    node.cocoon("snapshot", "rm", case.vm_name())
    resume(case, case.add_node())
    case.expect_kept(guests)
    expect_data(case, data)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], alone=[checkpoints_read_daily, throttled_drain, throttled_shutdown],
                       cluster_class=MeteredCluster))
