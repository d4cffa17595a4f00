"""An image with one layer, in the archive format of `docker save`. The layer's bytes come from a hostile guest, and are
only measured, hashed and stored."""
import datetime
import errno
import hashlib
import json
import os
import pathlib
import re
import shutil
import tarfile
from secrets import token_hex

from ._api import Object
from ._archive import BLOCK
from ._errors import Error, OutputTooLarge
from ._streams import Sink
from ._tar_gauge import TarGauge

LAYER, END = "layer.tar", bytes(2 * BLOCK)
NAME_CHARS_MAX = 255
_COMPONENT = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_NAME = re.compile(rf"((?:[-a-z0-9.]+:\d+/)?{_COMPONENT}(?:/{_COMPONENT})*)(?::(\w[-\w.]{{0,127}}))?", re.ASCII)
_SIZE = re.compile(rb"(\d{1,19}) (\d{1,19}) (/[^\0]{0,4094})\0")
_SPARSE = "A sparse file takes its full size"


def image_name(name: str) -> str:
    """Returns it with a tag."""
    found = _NAME.fullmatch(name) if isinstance(name, str) else None
    if not found or len(found[1]) > NAME_CHARS_MAX:
        raise ValueError(f'name {name!r:.300} is not NAME[:TAG] with NAME in lower case, as in "app:v1"')
    return f"{found[1]}:{found[2] or 'latest'}"


def _header(name: str, size: int) -> bytes:
    """One block for any size."""
    info = tarfile.TarInfo(name)
    info.size = size
    return info.tobuf(tarfile.GNU_FORMAT)


class ImageArchive:
    """Writes a draft beside `target`, which only its owner can read. finish() renames it, and close() removes it."""

    def __init__(self, what: str, target: str, limit: int) -> None:
        self._what, self._target, self._limit = what, pathlib.Path(target).resolve(), limit
        if target.endswith("/") or (self._target.exists() and not self._target.is_file()):
            raise ValueError(f'{target!r} is not a regular file; name one, as in "image.tar"')
        self._draft = self._target.with_name(f".cocoon-export-{token_hex(8)}")
        try:
            self._file = os.fdopen(os.open(self._draft, os.O_RDWR | os.O_CREAT | os.O_EXCL | getattr(os, "O_BINARY", 0), 0o600), "r+b")
        except OSError as error:
            raise OSError(error.errno, error.strerror, target) from None
        self.restart()

    def check_size(self, report: bytes) -> None:
        """Refuses a layer that cannot fit. `report` is the output of the guest's tool export-size."""
        if not (found := _SIZE.fullmatch(report)):
            raise Error(f"{self._what}: the guest sent a malformed size: {report[:100]!r}")
        total, disk = int(found[1]), shutil.disk_usage(self._draft.parent)
        sizes = f"the files take {total} bytes, of which {found[3].decode(errors='surrogateescape')!r:.300} has {int(found[2])}"
        if total > self._limit:
            raise OutputTooLarge(f"{self._what}: {sizes}, and the limit is {self._limit}. {_SPARSE}; remove what the image "
                                 "does not need, or pass a larger limit")
        if disk.total and total > disk.free:  # some file systems report no sizes
            raise OSError(errno.ENOSPC, f"{self._what}: {sizes}, and only {disk.free} are free. {_SPARSE}; remove what the "
                                        "image does not need, or write to another disk", str(self._target))

    def restart(self) -> Sink:
        """Returns the sink for the layer, and drops what an earlier one has taken."""
        self._file.seek(BLOCK)
        self._file.truncate()
        self._hash, self._size, self._gauge = hashlib.sha256(), 0, TarGauge()
        return self._take

    def _take(self, data: bytes) -> None:
        self._size += len(data)
        if not self._gauge.take(data, self._limit):
            raise OutputTooLarge(f"{self._what}: with {'/' + self._gauge.name!r:.300}, the files exceed the limit of {self._limit} "
                                 f"bytes. {_SPARSE}; remove what the image does not need, or pass a larger limit")
        self._hash.update(data)
        self._file.write(data)

    def _add(self, name: str, content: object) -> None:
        data = json.dumps(content).encode()
        self._file.write(_header(name, len(data)) + data + bytes(-len(data) % BLOCK))

    def finish(self, name: str, settings: Object) -> None:
        """`settings` is the member `config` of the image's configuration."""
        self._file.seek(max(BLOCK + self._size - len(END), BLOCK))
        if self._size % BLOCK or self._file.read() != END:
            raise Error(f"{self._what}: the guest's archive ends early")
        created = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        self._add("config.json", {"architecture": "amd64", "os": "linux", "created": created, "config": settings,
                                  "rootfs": {"type": "layers", "diff_ids": [f"sha256:{self._hash.hexdigest()}"]},
                                  "history": [{"created": created, "created_by": "kubectl cocoon export"}]})
        self._add("manifest.json", [{"Config": "config.json", "RepoTags": [name], "Layers": [LAYER]}])
        self._file.write(END)
        self._file.seek(0)
        self._file.write(_header(LAYER, self._size))
        self._file.flush()
        os.fsync(self._file.fileno())
        self._file.close()
        self._draft.replace(self._target)

    def close(self) -> None:
        try:
            self._file.close()
        finally:
            self._draft.unlink(missing_ok=True)
