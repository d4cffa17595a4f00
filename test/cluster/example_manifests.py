"""The manifests of examples/ for simulated hosts, which cannot reach Docker Hub. `make up-test` runs them unchanged."""
import re

from cluster import IMAGE, REPO


def for_simulated_hosts(manifest):
    return re.sub(r'image: "?ubuntu:24\.04"?', f'image: "{IMAGE}"', manifest)


def simulated_example(name):
    return for_simulated_hosts((REPO / "examples" / name).read_text())
