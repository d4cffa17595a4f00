"""Builds of short steps, so that the time is Cocoon's own.

Unlike in 0.8.0, each call boots a guest to learn what its image and variables are now, and a new build reboots to erase
its secrets. Those boots are a required cost, so they are no regression."""
import functools

from .data import python_plugin, scratch
from .host import SIZE, Host
from .lifecycle import delete_snapshots

BOOT = "client: create and delete, as a build does"


def builds(host: Host) -> None:
    time = host.time
    time(BOOT, lambda: host.create().delete())
    boot = time.samples[BOOT][-1].wall
    with scratch(host) as folder, scratch(host) as scripts:
        def write(steps: int, last: str) -> None:
            lines = (f"RUN echo {host.round} {steps} {word} >> /steps\n" for word in (*range(steps - 1), last))
            (folder / "Dockerfile").write_text(f"FROM {host.default_image}\n{''.join(lines)}")
        build = functools.partial(host.client.build, folder, **SIZE)
        for steps in host.parts(3, 12):
            write(steps, "first")
            time(f"client: build {steps} steps", build, boot_seconds=boot)
            write(steps, "edited")
            time(f"client: build {steps} steps again, with a new last one", build, boot_seconds=2 * boot)
            time(f"client: build {steps} steps without a change", build, boot_seconds=boot)
        if host.has_floors:
            words = ["build", "-t", "steps", *(f"--{key}={value}" for key, value in SIZE.items()), folder]
            time("plugin: build without a change", lambda: python_plugin(host, scripts, *words), floor="client: build 12 steps without a change")
    delete_snapshots(host)
