"""test/run bench-incremental, format v3: images of a real guest (test/bench/guest_images.py) go to a real registry over a link of
1 Gbit/s, beside v1 and v2 with zstd 1. Bytes are counted at the registry. Peak memory is that of vk-cocoon itself, which
hibernates and moves large guests. BENCH_RUNS: rounds of the timed rows; BENCH_PARTS: any of bytes,time,encryption,cycles,memory."""
import contextlib
import io
import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tarfile
import tempfile
import urllib.request
from collections.abc import Iterator
from typing import Any

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from bench import memory, row
from cases import Case, SharedCluster, cocoonset
from cluster import REPO, Daemon, enter_namespace, free_ports, http_get, wait

import guest_images  # noqa: E402

MIB = 1 << 20
GUEST = guest_images.RAM_BYTES
RUNS = int(os.environ.get("BENCH_RUNS", "5"))
PARTS = os.environ.get("BENCH_PARTS", "bytes,time,encryption,cycles,memory").split(",")
TOOL = REPO / "build/release/snapshot-bench"
Cost = dict[str, float]


class Registry:
    def __init__(self, directory: pathlib.Path) -> None:
        self.directory, self.host = directory, f"127.0.0.1:{free_ports(1)[0]}"
        self.spool, self.log = directory / "spool", directory / "registry.log"
        self.spool.mkdir()
        config = directory / "registry.yml"
        config.write_text(f"version: 0.1\nlog: {{level: error}}\nhttp: {{addr: \"{self.host}\"}}\n"
                          f"storage: {{filesystem: {{rootdirectory: {directory}/store}}, delete: {{enabled: true}}}}\n")
        self.server = Daemon("registry", ["docker-registry", "serve", config], dict(os.environ), self.log).start()
        wait("the registry", 10, lambda: http_get(f"http://{self.host}/v2/") is not None)

    def stored(self) -> int:
        return sum(path.stat().st_size for path in (self.directory / "store").rglob("blobs/**/data"))

    def served(self) -> int:
        return sum(map(int, re.findall(r'"GET \S+ HTTP/1.1" 200 (\d+)', self.log.read_text())))

    def referenced(self, repository: str) -> int:
        sizes = {}
        for tag in json.loads(http_get(f"http://{self.host}/v2/{repository}/tags/list"))["tags"]:
            request = urllib.request.Request(f"http://{self.host}/v2/{repository}/manifests/{tag}",
                                             headers={"Accept": "application/vnd.oci.image.manifest.v1+json"})
            with urllib.request.urlopen(request, timeout=30) as response:
                manifest = json.load(response)
            sizes.update({blob["digest"]: blob["size"] for blob in [manifest["config"], *manifest["layers"]]})
        return sum(sizes.values())

    def empty(self) -> None:
        shutil.rmtree(self.directory / "store", ignore_errors=True)

    def run(self, verb: str, repository: str, *words: object, **streams: Any) -> Cost:
        stored, served = self.stored(), self.served()
        done = subprocess.run([TOOL, verb, self.host, repository, self.spool, *map(str, words)], check=True,
                              stderr=subprocess.PIPE, **streams)
        return {**json.loads(done.stderr), "uploaded": self.stored() - stored, "fetched": self.served() - served}

    def push_whole(self, repository: str, archive: pathlib.Path, level: int) -> Cost:
        with subprocess.Popen(["cat", archive], stdout=subprocess.PIPE, pipesize=MIB) as exporter:
            return self.run("push", repository, level, 0, stdin=exporter.stdout)

    def push_pages(self, repository: str, archive: pathlib.Path, base: str = "", check: str = "content") -> Cost:
        return self.run("push-pages", repository, archive, base or repository, check)

    def pull(self, repository: str, wanted: pathlib.Path) -> Cost:
        out = self.directory / "pulled.tar"
        with out.open("wb") as sink:
            cost = self.run("pull", repository, stdout=sink)
        subprocess.run(["cmp", "-n", str(GUEST), out, wanted, str(memory_offset(out)), str(memory_offset(wanted))], check=True)
        out.unlink()
        return cost


def memory_offset(archive: pathlib.Path) -> int:
    with tarfile.open(archive) as opened:
        return opened.getmember("memory-ranges").offset_data


def pack(image: pathlib.Path, archive: pathlib.Path) -> pathlib.Path:
    """As the CLI exports a snapshot with that memory."""
    envelope = json.dumps({"version": 1, "config": {"id": "A" * 26, "hypervisor": "cloud-hypervisor"}}).encode()
    with tarfile.open(archive, "w") as opened:
        entry = tarfile.TarInfo("snapshot.json")
        entry.size = len(envelope)
        opened.addfile(entry, io.BytesIO(envelope))
        opened.add(image, "memory-ranges")
    return archive


def noise(directory: pathlib.Path, name: str) -> pathlib.Path:
    with (directory / "noise").open("wb") as image:
        image.writelines(os.urandom(MIB) for _ in range(GUEST // MIB))
    return pack(directory / "noise", directory / f"{name}.tar")


def share(what: str, cost: Cost, most: float | None = None) -> None:
    row(f"{what}: {cost['uploaded'] / MIB:.2f} MiB uploaded", 100 * cost["uploaded"] / GUEST, "%", most)


def beside_v2(what: str, registry: Registry, cost: Cost, archive: pathlib.Path) -> None:
    whole = registry.push_whole("v2", archive, 1)["uploaded"]
    row(f"{what}: {cost['uploaded'] / MIB:.1f} MiB, v2 {whole / MIB:.1f} MiB", cost["uploaded"] / whole, "ratio", 1.1)


def measure_bytes(registry: Registry, archives: dict[str, pathlib.Path]) -> None:
    share("v1, any hibernate", registry.push_whole("v1", archives["warm"], 0))
    beside_v2("first hibernate", registry, registry.push_pages("template", archives["warm"]), archives["warm"])
    for name, most in (("idle", 1), ("light", 1), ("heavy", None)):
        registry.push_pages(name, archives["warm"])
        share(f"second hibernate, {name}", registry.push_pages(name, archives[name]), most)
        registry.pull(name, archives[name])
    for name, image in (("fork", "fork"), ("clone", "light")):
        share(f"first hibernate of a {name}, light", registry.push_pages(name, archives[image], "template"), 2)
        registry.pull(name, archives[image])
    registry.push_pages("noise", noise(registry.directory, "noise"))
    changed = noise(registry.directory, "noise")
    beside_v2("incompressible, all changed", registry, registry.push_pages("noise", changed), changed)
    registry.pull("noise", changed)


@contextlib.contextmanager
def gigabit_link() -> Iterator[None]:
    """The loopback device of the bench's own network namespace."""
    subprocess.run(["tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "1gbit", "burst", "1mb", "latency", "20ms"],
                   check=True)
    try:
        yield
    finally:
        subprocess.run(["tc", "qdisc", "del", "dev", "lo", "root"], check=True)


def measure_time(registry: Registry, archives: dict[str, pathlib.Path]) -> None:
    costs: dict[str, list[Cost]] = {}
    for _ in range(RUNS):
        registry.empty()
        for check in ("content", "size"):
            registry.push_pages(check, archives["warm"])
        with gigabit_link():
            for name, level in (("v1", 0), ("v2", 1)):
                costs.setdefault(name, []).append(registry.push_whole(name, archives["light"], level))
            for check in ("content", "size"):
                costs.setdefault(check, []).append(registry.push_pages(check, archives["light"], check=check))
            for name in ("v1", "v2", "content"):
                costs.setdefault(f"{name} wake", []).append(registry.pull(name, archives["light"]))

    def median(name: str, figure: str = "wall_s") -> float:
        return statistics.median(cost[figure] for cost in costs[name])

    def faster(what: str, seconds: float, v1: str, least: float | None = None) -> None:
        row(f"{what}: {seconds:.2f} s, v1 {median(v1):.2f} s", median(v1) / seconds, "times", least=least)

    faster("second hibernate, v2", median("v2"), "v1")
    faster("second hibernate, guest stopped", median("content", "stopped_s"), "v1", 8)
    faster("second hibernate, with the base read back", median("content"), "v1", 3.7)
    faster("second hibernate, with the read-back deferred", median("size"), "v1", 8)
    faster("cold wake, v2", median("v2 wake"), "v1 wake")
    faster("cold wake", median("content wake"), "v1 wake", 3)
    for what, name, most in (("v2", "v2", None), ("base read back", "content", 0.75), ("size check", "size", 0.75)):
        row(f"CPU of a light delta, {what}: {median(name, 'cpu_s'):.2f} s, v1 {median('v1', 'cpu_s'):.2f} s",
            median(name, "cpu_s") / median("v1", "cpu_s"), "ratio", most)


def measure_encryption(registry: Registry, archives: dict[str, pathlib.Path]) -> None:
    costs: dict[tuple[str, str], list[Cost]] = {}
    for run in range(RUNS):
        registry.empty()
        with gigabit_link():
            for name in sorted(("encrypted", "plain"), reverse=run % 2 == 1):
                for step, image in (("first hibernate", "warm"), ("second hibernate", "light")):
                    costs.setdefault((name, step), []).append(registry.push_pages(name, archives[image]))
                costs.setdefault((name, "cold wake"), []).append(registry.pull(name, archives["light"]))
    for step, figure, most in (("second hibernate", "uploaded", 1.05), ("second hibernate", "wall_s", 1.15),
                               ("second hibernate", "cpu_s", None), ("first hibernate", "wall_s", None), ("cold wake", "wall_s", None)):
        encrypted, plain = (statistics.median(cost[figure] for cost in costs[name, step]) for name in ("encrypted", "plain"))
        row(f"encrypted {step}, {figure}: {encrypted:.7g}, plain {plain:.7g}", encrypted / plain, "ratio", most)


def measure_cycles(registry: Registry, images: pathlib.Path) -> None:
    image, archive = registry.directory / "cycle", registry.directory / "cycle.tar"
    shutil.copyfile(images / "light", image)
    registry.push_pages("cycles", pack(image, archive))
    uploaded, most = [], 0
    for delta in sorted((images / "cycles").iterdir()):
        guest_images.apply_delta(image, delta)
        pack(image, archive)
        uploaded.append(registry.push_pages("cycles", archive, check="size")["uploaded"])
        most = max(most, registry.referenced("cycles"))
    full = registry.push_pages("full", archive)["uploaded"]
    row(f"{len(uploaded)} cycles: uploaded by each, median", statistics.median(uploaded) / MIB, "MiB")
    row("  mean, with repacks", statistics.mean(uploaded) / MIB, "MiB")
    row("  fetched by a cold wake, against a full snapshot", registry.pull("cycles", archive)["fetched"] / full, "ratio", 1.5)
    row("  still referenced", registry.referenced("cycles") / full, "ratio", 1.5)
    row("  most that was referenced after any cycle", most / full, "ratio", 1.5)


def overwrite_memory(case: Case, image: pathlib.Path, offsets: range) -> None:
    """Also makes it as large as the range. The first page has the guest's counter and boot id."""
    node, record = case.vm_of(case.pods()["demo-0"])
    with image.open("rb") as source, (node.root / "run/cloudhypervisor" / record["id"] / "memory-ranges").open("r+b") as target:
        target.truncate(offsets.stop)
        for offset in offsets:
            source.seek(4096)
            target.seek(offset + 4096)
            shutil.copyfileobj(source, target, MIB)


def move_large_guest(cluster: SharedCluster, images: pathlib.Path, gib: int, copies: int, most: int) -> None:
    """A full push, a cold wake, an incremental push and a wake from the cache."""
    with Case(cluster, f"large-{gib}", interval=1) as case:
        home, away = (case.add_node() for _ in range(2))
        guests = case.start(cocoonset(nodeName=home.name))
        for image, target in (("warm", away), ("heavy", home)):
            overwrite_memory(case, images / image, range(0, gib << 30, (gib << 30) // copies))
            case.edit(nodeName=target.name)
            case.await_running_on(target)
        case.expect_kept(guests)
        row(f"vk-cocoon's peak memory, guest of {gib} GiB with {copies * GUEST >> 30} GiB of data",
            max(memory(node.vk.pid, "VmHWM") for node in case.nodes), "MiB", most)
        case.delete()
    for node in case.nodes:
        for name in node.snapshots():
            node.cocoon("snapshot", "rm", name)


def measure_memory(directory: pathlib.Path, images: pathlib.Path) -> None:
    cluster = SharedCluster(directory / "cluster")
    try:
        cluster.start_servers()
        cluster.start_daemons()
        move_large_guest(cluster, images, 4, 8, 64)
        move_large_guest(cluster, images, 40, 4, 128)
    finally:
        cluster.stop()


def main() -> None:
    images = guest_images.images()
    enter_namespace()
    print(f"guest of {GUEST // MIB} MiB; load average {os.getloadavg()[0]:.1f} on {len(os.sched_getaffinity(0))} cores", flush=True)
    with tempfile.TemporaryDirectory(prefix="cocoon-bench-", dir=os.environ.get("BENCH_DIRECTORY", "/var/tmp")) as name:
        directory = pathlib.Path(name)
        registry = Registry(directory)
        try:
            archives = {image: pack(images / image, directory / f"{image}.tar")
                        for image in ("warm", "idle", "light", "heavy", "fork") if {"bytes", "time", "encryption"} & set(PARTS)}
            if "bytes" in PARTS:
                measure_bytes(registry, archives)
            if "time" in PARTS:
                measure_time(registry, archives)
            if "encryption" in PARTS:
                measure_encryption(registry, archives)
            if "cycles" in PARTS:
                measure_cycles(registry, images)
        finally:
            registry.server.kill()
        if "memory" in PARTS:
            measure_memory(directory, images)
    print(f"bench_incremental: {bench.missed} bars missed")
    sys.exit(1 if bench.missed else 0)


if __name__ == "__main__":
    main()
