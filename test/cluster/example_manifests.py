"""The manifests of examples/ for simulated hosts, which cannot reach Docker Hub. `make up-test` runs them unchanged."""
import re

from cluster import IMAGE, REPO


def simulated_example(name):
    return re.sub(r'image: "?ubuntu:24\.04"?', f'image: "{IMAGE}"', (REPO / "examples" / name).read_text())
