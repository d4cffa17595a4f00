"""The images of a run: OCI layouts in its directory, which are pushed to its registry."""
import json
import pathlib
import subprocess
import tempfile

from default_image import default_layout
from oci_layout import copy, entry, push, tar_of, unpack, write_layout
from plain_images import busybox_entries

REPOSITORY = "guest"
PLAIN = "plain"
SYSTEMD = "systemd"  # GUEST_IMAGE, unchanged
PORT = 22
GREETINGS = {PLAIN: b"welcome", SYSTEMD: b"SSH-2.0"}
LOG_LINE = "the image's program is listening"
SERVER = f"""
import socket
server = socket.create_server(("", {PORT}))
print({LOG_LINE!r}, flush=True)
while True:
    with server.accept()[0] as connection:
        connection.sendall({GREETINGS[PLAIN]!r})
"""
# A file and a directory are deleted. No password matches the hash, but the account is not locked.
SECOND_LAYER = [entry("usr/bin/.wh.factor"), entry("usr/share/.wh.common-licenses"),
                entry("etc/shadow", b"root:$6$none$none:20000:0:99999:7:::\n", mode=0o600)]
# /etc and /var change at boot. Directories are left out, since umoci gives some the time of the unpacking.
# A plain guest's kernel modules are mounted below /lib, and are not the image's.
LIST_FILES = r"find usr -path usr/lib/modules -prune -o ! -type d -printf '%p %y %m %U:%G %s %Ts\n'"


def run(*words, **options) -> str:
    return subprocess.check_output(words, text=True, **options)


class Images:
    def __init__(self, directory: pathlib.Path, registry: str):
        self.dir, self.registry_host = directory / "images", registry.split("/")[0]
        self.dir.mkdir(exist_ok=True)

    def name(self, kind: str) -> str:
        return f"{self.registry_host}/{REPOSITORY}:{kind}"

    def publish_plain(self) -> None:
        image, layer = f"{self.dir / PLAIN}:latest", self.dir / "second-layer.tar"
        layer.write_bytes(tar_of(SECOND_LAYER))
        copy(f"oci:{default_layout()}:latest", f"oci:{image}")
        run("umoci", "raw", "add-layer", "--image", image, layer)
        run("umoci", "config", "--image", image, *(f"--config.cmd={word}" for word in ("python3", "-c", SERVER)))
        push(self.dir / PLAIN, self.name(PLAIN))

    def publish_systemd(self, archive: str) -> None:
        copy(f"oci-archive:{archive}", f"oci:{self.dir / SYSTEMD}:latest")
        push(self.dir / SYSTEMD, self.name(SYSTEMD))

    def publish_pullable(self, boot_layer: pathlib.Path) -> str:
        """The CLI's own `image pull` needs an image with a kernel. Returns its name."""
        layers = [tar_of([*busybox_entries(), entry(".cocoon/image")]), boot_layer.read_bytes()]
        with tempfile.TemporaryDirectory(dir=self.dir) as work:
            return push(write_layout(pathlib.Path(work), layers), self.name("pullable"))

    def unpacked(self, kind: str) -> tuple[set[str], set[str]]:
        """The lines of LIST_FILES after `umoci unpack`, and the paths that are in a layer and not in the result."""
        layout, in_layers = self.dir / kind, set()
        with tempfile.TemporaryDirectory(dir=self.dir) as work:
            root = unpack(layout, pathlib.Path(work, "bundle"))
            listing, present = run("sh", "-c", LIST_FILES, cwd=root), run("find", "-printf", r"/%P\n", cwd=root)
        for layer in json.loads(run("skopeo", "inspect", "--raw", f"oci:{layout}:latest"))["layers"]:
            names = run("tar", "--quoting-style=literal", "-tf", layout / "blobs" / layer["digest"].replace(":", "/"))
            in_layers |= {str(pathlib.PurePath("/", name)) for name in names.splitlines()}
        return set(listing.splitlines()), in_layers - set(present.splitlines())
