"""Finds what the registry's storage no longer needs.

The registry's own collector also deletes the blobs of a push that has not written its manifest yet, and keeps empty
repositories. The storage has this layout:

    blobs/sha256/XX/HEX/data
    repositories/NAME/_layers/sha256/HEX/link                 written by each upload and mount
    repositories/NAME/_manifests/revisions/sha256/HEX/link    a deletion leaves the empty folder
    repositories/NAME/_manifests/tags/TAG/
    repositories/NAME/_uploads/ID/"""
import hashlib
import pathlib
import re
import shutil
from collections.abc import Iterator, Mapping

from .commands import Failure

# When a client last found a blob, in Unix seconds, by repository and HEX.
Found = Mapping[tuple[str, str], float]
OF_A_VM = re.compile(r"cocoon/vk-[^/]+")
PARTS = {"_layers", "_manifests", "_uploads"}


def blob_file(storage: pathlib.Path, hex_digest: str) -> pathlib.Path:
    return storage / "blobs/sha256" / hex_digest[:2] / hex_digest / "data"


def _entries(folder: pathlib.Path) -> list[pathlib.Path]:
    """Unlike glob(), this does not take an unreadable folder for an empty one."""
    try:
        return sorted(folder.iterdir())
    except FileNotFoundError:
        return []


def _changed(folder: pathlib.Path) -> float:
    return max(path.stat().st_mtime for path in (folder, *_entries(folder)))


def _repositories(folder: pathlib.Path) -> Iterator[pathlib.Path]:
    for entry in _entries(folder):
        if entry.name not in PARTS:
            yield from _repositories(entry)
            yield entry


def _named_by(storage: pathlib.Path, manifest: str) -> set[str] | None:
    """Its own digest and each that it mentions, whatever its media type. None if it is missing or damaged."""
    try:
        content = blob_file(storage, manifest).read_bytes()
    except FileNotFoundError:
        return None
    if hashlib.sha256(content).hexdigest() != manifest:
        return None
    return {manifest, *re.findall(r"sha256:([0-9a-f]{64})", content.decode(errors="replace"))}


def _examine(storage: pathlib.Path, repository: pathlib.Path, found: Found,
             abandoned_before: float) -> tuple[list[pathlib.Path], set[str]]:
    """Returns the repository's garbage, and the blobs that it needs."""
    name, tags = str(repository.relative_to(storage / "repositories")), repository / "_manifests/tags"
    # A guest resumes from an untagged manifest only while it has a tag or a pin, and the operator puts a missing tag
    # back within minutes. Images may be in use by digest alone.
    is_discarded = bool(OF_A_VM.fullmatch(name)) and tags.exists() and not _entries(tags)
    needed: set[str] = set()
    released: dict[str, float] = {}
    untagged, deleted, layers = [], [], []
    for revision in _entries(repository / "_manifests/revisions/sha256"):
        blobs, links = _named_by(storage, revision.name), _entries(revision)
        if links and not (is_discarded and _changed(revision) <= _changed(tags) < abandoned_before):
            if blobs is None:
                raise Failure(f"the manifest {name}@sha256:{revision.name} is missing or damaged, so any blob may be "
                              f"in use; restore it, or remove {revision}")
            needed |= blobs
            continue
        untagged += links
        deleted.append(revision)
        when = _changed(tags if links else revision)
        released |= {blob: max(when, released.get(blob, 0)) for blob in blobs or ()}
    for layer in _entries(repository / "_layers/sha256"):
        if layer.name in needed:
            continue
        used = max(_changed(layer), found.get((name, layer.name), 0))
        if used >= max(abandoned_before, released.get(layer.name, 0)):
            needed.add(layer.name)  # by a push that may be in progress
        else:
            layers.append(layer)
    uploads = _entries(repository / "_uploads")
    abandoned = [upload for upload in uploads if _changed(upload) < abandoned_before]
    garbage = [*untagged, *layers, *deleted, *abandoned]
    if not needed and uploads == abandoned and not _entries(tags):
        entries = _entries(repository)
        own = [entry for entry in entries if entry.name in PARTS]
        garbage += [repository] if own == entries else own
    return garbage, needed


def find(storage: pathlib.Path, found: Found, abandoned_before: float) -> list[pathlib.Path]:
    """Returns paths, links before what they lead to, so that their removal may end after any of them.

    A blob that no manifest names stays if a client has used it since its manifest was deleted, unless that was before
    `abandoned_before`. The result holds only while the registry is stopped."""
    garbage: list[pathlib.Path] = []
    needed: set[str] = set()
    for repository in _repositories(storage / "repositories"):
        paths, blobs = _examine(storage, repository, found, abandoned_before)
        garbage += paths
        needed |= blobs
    groups = _entries(storage / "blobs/sha256")
    return garbage + [blob for group in groups for blob in _entries(group) if blob.name not in needed]


def remove(paths: list[pathlib.Path]) -> None:
    for path in paths:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
