"""The memory of the Python client while it moves a large file to and from a simulated guest."""
import filecmp
import json
import os
import pathlib
import sys

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import REPO, expect, start

import bench
from cases import run_suite
from cluster import enter_namespace
from tenants import TenantCluster

STREAM = """if True:
    import cocoon_sandbox, re, sys
    def kib(name):
        return int(re.search(name + r":\\s*(\\d+)", open("/proc/self/status").read())[1])
    box = cocoon_sandbox.attach(sys.argv[1])
    before = kib("VmRSS")
    box.upload(sys.argv[2], "/large")
    box.download("/large", sys.argv[3])
    print(before, kib("VmHWM"))"""


def large_file(case):
    user, source, copy = start(case), case.cluster.dir / "large", case.cluster.dir / "copy"
    with source.open("wb") as file:
        file.writelines(os.urandom(1024) * 1024 for _ in range(1024))
    with user.claim() as box:
        code, out, errors = user.run(sys.executable, "-c", STREAM, box.name, source, copy)
    expect("the round trip", (code, errors, code or filecmp.cmp(source, copy, shallow=False)), (0, "", True))
    before, peak = (int(word) / 1024 for word in out.split())
    bench.row("1 GiB up and down: growth of the client's memory", peak - before, "MiB", bar=64)
    bench.row("  its peak, with Python and the kubernetes package", peak, "MiB")


if __name__ == "__main__":
    enter_namespace()
    status = run_suite([], [large_file], cluster_class=TenantCluster)
    (REPO / "build/bench_client.json").write_text(json.dumps(bench.rows))
    print(f"bench_client: {bench.missed} bars missed")
    sys.exit(status or int(bench.missed > 0))
