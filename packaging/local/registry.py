"""The registry for images and snapshots. Every request needs its password."""
import base64
import ctypes
import hashlib
import json
import math
import pathlib
import re
import secrets

from . import credentials, garbage, web
from .commands import Failure, run, say
from .data import Data, read, write


def _login(data: Data) -> str:
    return base64.b64encode(f"cocoon:{credentials.token(data, 'registry')}".encode()).decode()


def logins(data: Data) -> dict[str, dict[str, str]]:
    """The `auths` of a Docker configuration."""
    return {data.address("registry"): {"auth": _login(data)}}


def snapshots(data: Data) -> str:
    return f"{data.address('registry')}/cocoon"


def images(data: Data) -> str:
    return f"{data.address('registry')}/images"


def config(data: Data) -> pathlib.Path:
    return data.private / "registry.json"


def storage(data: Data) -> pathlib.Path:
    return data.private / "registry/docker/registry/v2"


def _bcrypt(password: str) -> str:
    """At the lowest cost: the password is random, and the registry hashes it for each request."""
    crypt = ctypes.CDLL("libcrypt.so.1").crypt
    crypt.restype = ctypes.c_char_p
    result: bytes | None = crypt(password.encode(), f"$2b$04${secrets.token_hex(11)}".encode())
    if not result or not result.startswith(b"$2b$"):
        raise Failure("hash the registry's password: libcrypt lacks bcrypt; install libxcrypt")
    return result.decode()


def configure(data: Data) -> None:
    """Logins that the user has added for other registries stay."""
    passwords, docker = data.private / "htpasswd", data.private / "config.json"
    if not passwords.exists():
        write(passwords, f"cocoon:{_bcrypt(credentials.token(data, 'registry'))}\n")
    try:
        known = json.loads(read(docker) or "{}")
    except ValueError as error:
        raise Failure(f"read {docker}: {error}; correct or delete it") from error
    write(docker, json.dumps(known | {"auths": known.get("auths", {}) | logins(data)}))
    write(config(data), json.dumps({
        "version": "0.1", "log": {"level": "warn"},
        "storage": {"filesystem": {"rootdirectory": f"{data.private}/registry"}, "delete": {"enabled": True}},
        "auth": {"htpasswd": {"realm": "cocoon", "path": str(passwords)}},
        # With a fixed secret, an upload continues after a restart.
        "http": {"addr": data.address("registry"), "relativeurls": True, "draintimeout": "20s",
                 "secret": hashlib.sha256(_login(data).encode()).hexdigest()}}))


def grants(data: Data) -> list[str]:
    """Every namespace is given the default images, and the namespace default all for which the node has a login."""
    docker = json.loads(read(data.private / "config.json") or "{}")
    keys = [re.sub(r"^https?://|/v[12]/?$|/$", "", key) for kind in ("auths", "credHelpers") for key in docker.get(kind, {})]
    private = sorted({key for key in keys if re.fullmatch(r"(localhost|[\w-]*[.:][\w.:-]+)(/[a-z0-9][a-z0-9._-]+)*", key, re.ASCII)})
    public = [item for item in data.state.local_registries if not any(f"{item}/".startswith(f"{key}/") for key in private)]
    return [images(data), *public, *(f"default={key}" for key in private)]


def call(data: Data, method: str, path: str, body: bytes | None = None, kind: str = "application/octet-stream") -> str:
    """Returns the response's Location."""
    return web.request(method, f"http://{data.address('registry')}{path}",
                       {"Authorization": f"Basic {_login(data)}", "Content-Type": kind}, body)[1]


def push_image(data: Data, layout: pathlib.Path, name: str, tag: str = "latest") -> str:
    """Returns the image's full name. An empty tag stands for the start of its digest."""
    def blob(entry: dict[str, str]) -> bytes:
        return (layout / "blobs" / entry["digest"].replace(":", "/")).read_bytes()

    top = json.loads((layout / "index.json").read_text())["manifests"][0]
    manifest, tag = json.loads(blob(top)), tag or top["digest"].removeprefix("sha256:")[:12]
    for entry in (manifest["config"], *manifest["layers"]):
        upload = call(data, "POST", f"/v2/images/{name}/blobs/uploads/")
        call(data, "PUT", f"{upload}&digest={entry['digest']}", blob(entry))
    call(data, "PUT", f"/v2/images/{name}/manifests/{tag}", blob(top), top["mediaType"])
    run("sync", "--file-system", data.root)
    return f"{images(data)}/{name}:{tag}"


def pinned(data: Data, image: str) -> str:
    """Adds the present digest to a tag of this registry, so that a new build is a new name. Other names stay."""
    host = data.address("registry") + "/"
    if image.startswith(host):
        return _pinned_at(data, image, image) or image
    # In the order in which the node looks for a name without a host.
    places = (f"{snapshots(data)}/{folder}{image}" for folder in ("namespaces/default/", "shared/", ""))
    return next(filter(None, (_pinned_at(data, image, place) for place in places)), image)


def _pinned_at(data: Data, image: str, name: str) -> str:
    """Empty if the registry has no tag of that full name."""
    host = data.address("registry") + "/"
    match = re.fullmatch(r"((?:\w[\w.-]{0,127}/)*\w[\w.-]{0,127})(?::(\w[\w.-]{0,127}))?", name.removeprefix(host))
    if not match:
        return ""
    digest = read(storage(data) / f"repositories/{match[1]}/_manifests/tags/{match[2] or 'latest'}/current/link")
    if not digest:
        return ""
    manifest = json.loads(garbage.blob_file(storage(data), digest.removeprefix("sha256:")).read_bytes())
    return image if "artifactType" in manifest else f"{image}@{digest}"  # a cloud image goes by its tag


def collect_garbage(data: Data) -> None:
    """Frees all that no manifest names. The registry and its clients must be stopped."""
    try:
        garbage.remove(garbage.find(storage(data), {}, math.inf))
    except (Failure, OSError) as failure:
        say(f"warning: the space of deleted snapshots was not freed: {failure}")
