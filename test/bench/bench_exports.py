"""What ten times the files, and ten times the bytes, cost in `image load` of a directory and in `export` of a sandbox
that has booted it. Costs are CPU time, and include each program's start."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration", "vm"))
from client_cases import PATIENCE, Tenant, expect
from cocoon_sandbox import create

import bench
from cases import run_suite
from cluster import enter_namespace
from qemu_client import Cluster

SHAPES = {"files": ((2000, 100), (20000, 100)), "bytes": ((16, 1 << 20), (16, 10 << 20))}  # count and size of the files
COST_BAR, MEMORY_BAR = 13, 1.25
EXPORT = "import sys; from cocoon_sandbox._cli.export import main; sys.exit(main())"
# A process inherits its parent's peak memory, so a small one starts the program.
METER = ("import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True);"
         "used = resource.getrusage(resource.RUSAGE_CHILDREN); print(used.ru_utime + used.ru_stime, used.ru_maxrss / 1024)")


def metered(words, environment):
    """The output, CPU seconds and peak MiB of a program with its children."""
    output, seconds, mib = subprocess.check_output([sys.executable, "-Sc", METER, *words], env=environment, text=True).split()
    return output, float(seconds), float(mib)


def measure(case, user, count, size):
    with tempfile.TemporaryDirectory(dir=case.cluster.dir) as name:
        folder = pathlib.Path(name, "data")
        folder.mkdir()
        for number in range(count):
            (folder / str(number)).write_bytes(os.urandom(size))
        environment = dict(case.cluster.env, OCI_REGISTRY=case.cluster.oci_registry, KUBECONFIG=str(user.kubeconfig),
                           PYTHONPATH=os.environ["PYTHONPATH"])
        image, *load = metered([case.cluster.build / "kubectl-cocoon", "image", "load", folder, "data:v1"], environment)
        with create(image, cpu=1, memory="512Mi", timeout=20 * PATIENCE, spec={"nodePool": case.pool}, **user.access) as box:
            [qemu] = (vm["pid"] for vm in case.nodes[0].vms().values() if box.name in json.dumps(vm))
            before = bench.cpu_seconds(qemu)
            _, *export = metered([sys.executable, "-c", EXPORT, box.name, f"{name}/image.tar"], environment)
            guest = bench.cpu_seconds(qemu) - before
        expect("the archive has all files", os.path.getsize(f"{name}/image.tar") > count * max(size, 1024), True)
    print(f"{count} files of {size} bytes: load {load[0]:.2f} s, {load[1]:.0f} MiB; export {export[0]:.2f} s, {export[1]:.0f} MiB; "
          f"guest {guest:.2f} s", flush=True)
    return {"image load, CPU": (load[0], COST_BAR), "image load, memory": (load[1], MEMORY_BAR), "export, the guest's CPU": (guest, COST_BAR),
            "export, the client's CPU": (export[0], COST_BAR), "export, the client's memory": (export[1], MEMORY_BAR)}


def ten_times(case):
    case.add_node()
    user = Tenant(case)
    for what, shapes in SHAPES.items():
        small, large = (measure(case, user, *shape) for shape in shapes)
        for name, (value, bar) in small.items():
            bench.row(f"ten times the {what}: {name}", large[name][0] / value, "ratio", bar)
    expect("bars missed", bench.missed, 0)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [ten_times], cluster_class=Cluster))
