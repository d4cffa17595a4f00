"""Part of make bench: a first build, and a rebuild after an edit of the source, beside the client of 0.7.0.

The project is Cocoon's Python client, on the default image. Its Dockerfile installs the dependencies from wheels, and
then copies and compiles the source. Each time is that of a whole process. BENCH_ROUNDS sets the number of rounds."""
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time
import tomllib

os.environ.setdefault("PATIENCE", "600")
sys.path[1:1] = [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "compat")]
import bench  # noqa: E402
import releases  # noqa: E402
from cases import run_suite  # noqa: E402
from cluster import REPO, enter_namespace  # noqa: E402
from default_image import default_layout  # noqa: E402
from oci_layout import push  # noqa: E402
from plain_guests import ImageCluster  # noqa: E402

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
RELEASE = "0.7.0"
WHEELS = REPO / "build/bench-wheels"
DOCKERFILE = """FROM {image}
WORKDIR /app
COPY wheels /wheels
RUN pip install --no-index --no-deps --quiet /wheels/*.whl && rm -r /wheels
COPY source source
RUN python3 -m compileall -q source/edited.py source/_errors.py source/_limits.py
"""
BUILD = """import sys, cocoon_sandbox
cocoon_sandbox.build(sys.argv[1], memory="1Gi", namespace=sys.argv[2], spec={"nodePool": sys.argv[2]}, pod_labels={"round": sys.argv[3]})"""


def download_wheels():
    """For the Python of the default image."""
    if not any(WHEELS.glob("*.whl")):
        needed = tomllib.loads((REPO / "python/pyproject.toml").read_text())["project"]["dependencies"]
        subprocess.run([sys.executable, "-m", "pip", "download", "--quiet", "--only-binary=:all:", "--python-version=3.13",
                        "--platform=manylinux2014_x86_64", "--platform=manylinux_2_28_x86_64", f"--dest={WHEELS}", *needed], check=True)


def a_project(case):
    case.add_node()
    folder, earlier = case.cluster.dir / "project", releases.export(RELEASE, case.cluster.dir / "release", "python")
    shutil.copytree(WHEELS, folder / "wheels")
    shutil.copytree(REPO / "python/cocoon_sandbox", folder / "source", ignore=shutil.ignore_patterns("__pycache__"))
    image = push(default_layout(), f"{case.cluster.source_address}/python:v1")

    def build(checkout, label):
        """Builds with different labels share no step."""
        (folder / "source/edited.py").write_text(f"EDITED = {time.time()}\n")
        began = time.monotonic()
        subprocess.run([sys.executable, "-c", BUILD, folder, case.namespace, label], check=True,
                       env={**os.environ, "KUBECONFIG": str(case.cluster.dir / "kube/kubeconfig"), "PYTHONPATH": str(checkout / "python")})
        return time.monotonic() - began
    (folder / "Dockerfile").write_text(f"FROM {image}\n")
    build(REPO, "image")  # the host prepares and uploads the image once
    (folder / "Dockerfile").write_text(DOCKERFILE.format(image=image))
    times = {"first": [], "rebuild": [], RELEASE: []}
    for number, checkout in enumerate(bench.in_turns(ROUNDS, [REPO, earlier])):
        for kind in ("first", "rebuild") if checkout == REPO else (RELEASE,):
            times[kind].append(build(checkout, str(number)))
        case.kubectl("delete", "cocoonsnapshots", "--all")
    print({kind: [round(each) for each in seconds] for kind, seconds in times.items()}, flush=True)
    first, rebuild, released = map(statistics.median, times.values())
    bench.row("the first build", first, "s")
    bench.row(f"  against {RELEASE}", first / released, "ratio", bar=1.15)
    bench.row("a rebuild after an edit of the source", rebuild, "s")
    bench.row("  against the first build", rebuild / first, "ratio", bar=0.25)


if __name__ == "__main__":
    default_layout()  # these may download, which the namespace cannot
    download_wheels()
    enter_namespace()
    sys.exit(run_suite([], alone=[a_project], cluster_class=ImageCluster) or int(bench.missed > 0))
