#!/usr/bin/env python3
"""A small Debian with systemd, for builds that end with it. Prints its layout."""
import pathlib
import runpy


def layout() -> pathlib.Path:
    """The first call needs the machine's own network."""
    default = runpy.run_path(str(pathlib.Path(__file__).resolve().parents[2] / "hack/default-image"))
    recipe = ["--include=systemd", *(word for word in default["RECIPE"] if not word.startswith("--include="))]
    return pathlib.Path(default["cached"]("systemd-image", recipe, default["CONFIG"]))


if __name__ == "__main__":
    print(layout())
