"""Container images as OCI layouts with the tag `latest`: writing, pushing, and the files that umoci unpacks from them."""
import gzip
import hashlib
import io
import json
import os
import pathlib
import shutil
import stat
import subprocess
import tarfile
import tempfile
import time
import typing
import zlib

from cluster import Mismatch

MEDIA = "application/vnd.oci.image."
NET_RAW = bytes.fromhex("0100000200200000" + "00" * 12)  # security.capability for cap_net_raw=ep


def entry(name, content=b"", xattrs=None, **fields):
    """A file, or with a final slash a directory. fields: those of TarInfo."""
    header = tarfile.TarInfo(name)
    header.size, header.mtime = len(content), 1700000000
    if name.endswith("/"):
        header.type, header.mode = tarfile.DIRTYPE, 0o755
    header.pax_headers = {f"SCHILY.xattr.{key}": os.fsdecode(value) for key, value in (xattrs or {}).items()}
    for field, value in fields.items():
        setattr(header, field, value)
    return header, content


def symlink(name, target, **fields):
    return entry(name, type=tarfile.SYMTYPE, linkname=target, **fields)


def hard_link(name, target, **fields):
    return entry(name, type=tarfile.LNKTYPE, linkname=target, **fields)


def tar_of(entries, dialect=tarfile.PAX_FORMAT):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=dialect) as tar:
        for header, content in entries:
            tar.addfile(header, io.BytesIO(content))
    return archive.getvalue()


def digest_of(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


class Compressed(typing.NamedTuple):
    """A layer as a layout stores it."""
    data: bytes
    diff_id: str


def write_layout(folder, tars, config=None, architecture="amd64", level=1):
    """tars: the bytes of each layer, or a Compressed, lowest first. level: of gzip. Returns the folder."""
    def add(kind, content):
        data = content if isinstance(content, bytes) else json.dumps(content).encode()
        digest = digest_of(data)
        (folder / "blobs" / digest.replace(":", "/")).write_bytes(data)
        return {"mediaType": MEDIA + kind, "digest": digest, "size": len(data)}

    (folder / "blobs/sha256").mkdir(parents=True)
    layers, diff_ids = [], []
    for tar in tars:
        layer = tar if isinstance(tar, Compressed) else Compressed(gzip.compress(tar, level, mtime=0), digest_of(tar))
        layers.append(add("layer.v1.tar+gzip", layer.data))
        diff_ids.append(layer.diff_id)
    image = {"architecture": architecture, "os": "linux", "config": config or {}, "rootfs": {"type": "layers", "diff_ids": diff_ids}}
    manifest = add("manifest.v1+json", {"schemaVersion": 2, "mediaType": MEDIA + "manifest.v1+json",
                                        "config": add("config.v1+json", image), "layers": layers})
    manifest["annotations"] = {"org.opencontainers.image.ref.name": "latest"}
    (folder / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [manifest]}))
    (folder / "oci-layout").write_text(json.dumps({"imageLayoutVersion": "1.0.0"}))
    return folder


def run(*command):
    done = subprocess.run(command, capture_output=True, umask=0o022, check=False)
    if done.returncode:
        raise Mismatch(f"{command[0]}: {done.stderr.decode(errors='replace')}")


def copy(source, destination):
    run("skopeo", "--insecure-policy", "copy", "--src-tls-verify=false", "--dest-tls-verify=false", source, destination)


def push(layout, reference):
    """To a test registry. Returns the reference."""
    copy(f"oci:{layout}:latest", f"docker://{reference}")
    return reference


def allow_plain_pushes(folder):
    """With that folder first on the PATH, hack/push-images accepts a test registry that is not on loopback."""
    (folder / "skopeo").write_text(f'#!/bin/sh\nexec {shutil.which("skopeo")} "$@" --dest-tls-verify=false\n')
    (folder / "skopeo").chmod(0o755)


def unpack(layout, bundle):
    """Returns the root. Without root, umoci records owners in an extended attribute."""
    run("umoci", "unpack", *(["--rootless"] if os.geteuid() else []), "--image", f"{layout}:latest", bundle)
    return bundle / "rootfs"


class File(typing.NamedTuple):
    mode: int
    uid: int
    gid: int
    links: int  # 0 for a directory
    device: int
    mtime_ns: int | None
    checksum: int  # CRC-32 of the content, or of the link's target
    xattrs: dict


def describe(path):
    status = path.lstat()
    content = os.fsencode(os.readlink(path)) if path.is_symlink() else path.read_bytes() if path.is_file() else b""
    xattrs = {name: os.getxattr(path, name, follow_symlinks=False)
              for name in os.listxattr(path, follow_symlinks=False) if name != "security.selinux"}
    return File(status.st_mode, status.st_uid, status.st_gid, 0 if stat.S_ISDIR(status.st_mode) else status.st_nlink,
                status.st_rdev, status.st_mtime_ns, zlib.crc32(content), xattrs)


def unpacked_files(layout):
    """{absolute path: File}. umoci leaves the present time on a directory that is only implied, and on its parent. There
    the time is None."""
    files, work = {}, pathlib.Path(tempfile.mkdtemp(prefix="cocoon-unpacked-"))
    begun = work.stat().st_mtime_ns

    def visit(path, name):
        file = describe(path)
        files[name] = file._replace(mtime_ns=None) if begun <= file.mtime_ns <= time.time_ns() else file
        for child in path.iterdir() if stat.S_ISDIR(file.mode) else ():
            visit(child, os.path.join(name, child.name))
    try:
        visit(unpack(layout, work / "bundle"), "/")
    finally:
        shutil.rmtree(work)
    return files


def expect_same_files(found, expected):
    def is_same(name):
        file, other = found.get(name), expected.get(name)
        return file and other and other in (file, file._replace(mtime_ns=None))
    different = [name for name in sorted(found | expected) if not is_same(name)]
    if different:
        raise Mismatch(f"{len(different)} files differ from umoci's:" + "".join(
            f"\n{name!r}\n  found {found.get(name)}\n  umoci {expected.get(name)}" for name in different[:15]))
