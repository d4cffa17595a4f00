"""The list of a sandbox's changes, as a hostile guest reports it."""
import dataclasses
import logging
from typing import Literal

from ._archive import NAME_BYTES_MAX, is_file_name
from ._errors import Error

Kind = Literal["added", "changed", "deleted"]
_KINDS: dict[str, Kind] = {"added": "added", "changed": "changed", "deleted": "deleted"}
_SKIPPED = "skipped"  # a directory with added entries whose paths are too long
log = logging.getLogger(__package__)


@dataclasses.dataclass(frozen=True, slots=True)
class Change:
    """From Sandbox.changes(). `kind` is "added", "changed" or "deleted", and `path` is absolute. The guest has chosen
    it, so it may contain control characters, and bytes that are not UTF-8 as in os.fsdecode()."""
    kind: Kind
    path: str


def parse_changes(what: str, output: bytes) -> list[Change]:
    """Sorted by path, with each directory directly before its contents."""
    *records, rest = output.split(b"\0")
    found: dict[str, Kind] = {}
    skipped = []
    for record in records:
        kind, _, path = record.decode(errors="surrogateescape").partition(" ")
        is_path = path == "/" or (path.startswith("/") and all(map(is_file_name, path[1:].split("/"))))
        if kind not in (*_KINDS, _SKIPPED) or not is_path or len(record) - len(kind) > NAME_BYTES_MAX:
            raise Error(f"{what}: the guest sent a malformed change: {record[:100]!r}")
        if kind == _SKIPPED:
            skipped.append(path)
            found.setdefault(path, "changed")
        else:
            found[path] = _KINDS[kind]
    if rest:
        raise Error(f"{what}: the guest's list of changes ends early")
    if skipped:
        log.warning("%s: added paths of more than %d bytes are not listed. Directories with such entries: %d, the first at %.200r",
                    what, NAME_BYTES_MAX - 1, len(skipped), skipped[0])
    return [Change(found[path], path) for path in sorted(found, key=lambda path: path.replace("/", "\0"))]
