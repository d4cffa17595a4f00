"""Builds of short steps, so that the time is Cocoon's own."""
import functools

from .data import python_plugin, scratch
from .host import SIZE, Host
from .lifecycle import delete_snapshots


def builds(host: Host) -> None:
    time = host.time
    with scratch(host) as folder, scratch(host) as scripts:
        def write(steps: int, last: str) -> None:
            lines = (f"RUN echo {host.round} {steps} {word} >> /steps\n" for word in (*range(steps - 1), last))
            (folder / "Dockerfile").write_text(f"FROM {host.default_image}\n{''.join(lines)}")
        build = functools.partial(host.client.build, folder, **SIZE)
        for steps in host.parts(3, 12):
            write(steps, "first")
            time(f"client: build {steps} steps", build)
            write(steps, "edited")
            time(f"client: build {steps} steps again, with a new last one", build)
            time(f"client: build {steps} steps without a change", build, 5)
        if host.has_floors:
            words = ["build", "-t", "steps", *(f"--{key}={value}" for key, value in SIZE.items()), folder]
            time("plugin: build without a change", lambda: python_plugin(host, scripts, *words), floor="client: build 12 steps without a change")
    delete_snapshots(host)
