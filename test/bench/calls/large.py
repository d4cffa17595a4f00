"""Guests that hold much data, beside curl's transfers of as many bytes."""
import contextlib
import os
import shutil
from collections.abc import Iterator
from typing import Any

import bench
import rights
from cases import expect
from large_guests import DATA, PATIENCE, SAMPLE_STEP, memory_for
from tenants import render

from .data import scratch
from .host import Host
from .registry import Blobs, far_away

LARGE_MIB = int(os.environ.get("BENCH_LARGE_MIB", "500"))
AGENT_MIB_MAX = 64
CHANGED_STEP = 20


def restart_agent(host: Host, **variables: str) -> None:
    host.node.vk.stop()
    host.node.vk.env.update(variables)
    host.start_agent()


def forget_snapshots(host: Host) -> None:
    """The host is then like another one that has only the image."""
    host.node.vk.stop()
    for name in host.node.snapshots():
        host.node.cocoon("snapshot", "rm", name)
    shutil.rmtree(host.node.vk.env["VK_STAGING_DIR"])
    host.start_agent()


@contextlib.contextmanager
def holding(host: Host, mib: int, verb: str = "write", is_on_disk: bool = False) -> Iterator[Any]:
    """verb: that of pages.c."""
    mount = "true" if is_on_disk else "mount -t tmpfs -o size=100%,huge=always held /held"
    with host.client.create(host.image, cpu=1, memory=memory_for(0 if is_on_disk else mib), timeout=PATIENCE) as box:
        host.seed += 1
        host.shell(box, f"mkdir /held && {mount} && truncate -s {mib}M {DATA} && pages {verb} {DATA} 0 1 {host.seed} && sync")
        host.remember(box, f"pages sum {DATA} 0 {SAMPLE_STEP}")
        yield box
    host.await_vms(0)


def time_curl(host: Host, what: str, mib: int) -> None:
    with scratch(host) as folder:
        blobs = Blobs(host.cluster, folder, mib)
        host.time.floor(f"curl's upload, {what}", blobs.upload)
        for file in blobs.files:
            file.unlink()
        host.time.floor(f"curl's download, {what}", blobs.download)
    for file in blobs.stored:
        file.unlink()


def pause_and_download(host: Host, box: Any, what: str, mib: int) -> None:
    """The floor goes first in every other round, since memory that has just been freed is quicker to use."""
    if host.has_floors and host.round % 2:
        time_curl(host, what, mib)
    host.time(f"client: the first pause, {what}", lambda: box.pause(timeout=PATIENCE), floor=f"floor: curl's upload, {what}")
    expect(f"the agent stays under {AGENT_MIB_MAX} MiB", bench.memory(host.node.vk.pid, "VmHWM") < AGENT_MIB_MAX, True)
    forget_snapshots(host)
    os.sync()
    host.time(f"client: resume from the registry, {what}", lambda: (box.resume(timeout=PATIENCE), box.run(["true"], check=True)),
              floor=f"floor: curl's download, {what}")
    expect(f"the agent stays under {AGENT_MIB_MAX} MiB", bench.memory(host.node.vk.pid, "VmHWM") < AGENT_MIB_MAX, True)
    host.verify(box)
    if host.has_floors and not host.round % 2:
        time_curl(host, what, mib)


def continue_from_there(host: Host, box: Any, what: str) -> None:
    time = host.time
    for name in ("pause after a download", "pause with 5 % changed"):
        time(f"client: {name}, {what}", lambda: box.pause(timeout=PATIENCE))
        time(f"client: resume on the same host, {what}", lambda: (box.resume(timeout=PATIENCE), box.run(["true"], check=True)))
        host.change(box, 1, CHANGED_STEP)
    with time(f"client: fork with 5 % changed, {what}", lambda: box.fork(timeout=PATIENCE)) as copy:
        host.verify(copy)


def large(host: Host) -> None:
    for mib in host.parts(LARGE_MIB // 10, LARGE_MIB):
        what = f"{mib:,} MiB in memory"
        with holding(host, mib) as box:
            pause_and_download(host, box, what, mib)
            continue_from_there(host, box, what)


def unusual(host: Host) -> None:
    mib = LARGE_MIB // 4
    with holding(host, mib, is_on_disk=True) as box:
        cached_mib = int(host.shell(box, "awk '/^Cached:/ {print $2}' /proc/meminfo")) >> 10
        pause_and_download(host, box, f"{mib} MiB on disk", mib + cached_mib)  # the snapshot has the guest's page cache too
        continue_from_there(host, box, f"{mib} MiB on disk")
    with far_away(host.cluster, 0.02), holding(host, mib) as box:
        pause_and_download(host, box, f"{mib} MiB, 20 ms away", mib)
        continue_from_there(host, box, f"{mib} MiB, 20 ms away")
    if not host.has_floors:  # the other calls have floors
        return
    with holding(host, mib, "write-digits") as box:
        pause_and_download(host, box, f"{mib} MiB of text", mib)
    host.cluster.apply(render(["encryption"], "encryption.mode=Encrypt", "registry.url=registry.example",
                              f"node.namespace={rights.NAMESPACE}"))
    restart_agent(host, SNAPSHOT_ENCRYPTION="Encrypt")
    with holding(host, mib) as box:
        pause_and_download(host, box, f"{mib} MiB, encrypted", mib)
    restart_agent(host, SNAPSHOT_ENCRYPTION="Off")
