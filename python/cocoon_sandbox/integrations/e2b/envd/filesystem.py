"""The service filesystem.Filesystem.

A watcher's id is that of its tool in the guest. If its events are to include entries, the directory's path follows."""
import contextlib
import datetime
import functools
import json
import math
import posixpath
import re
import stat
from collections.abc import AsyncIterator

from pydantic import Field

from ...._archive import is_file_name
from ...._call import repeating
from ...._deadline import STOP_SECONDS
from ...._errors import CommandLost, Error, FileError
from ...._watch import BATCH_BYTES, UNREAD_SECONDS, FileEvent, Watch, start_watch
from ..errors import Refusal
from ..tasks import parsed
from .caller import PATH_MAX, TEXT_FACTOR, Caller
from .rpc import Json, Message, Number, Stream, server_stream, unary

LISTING_BYTES = 2 << 20
ENTRIES_MAX = 20_000
DESCRIBED_MAX = 256  # paths in one batch of events; each takes a call to the guest
STREAM_UNREAD_SECONDS = 600  # a stream's watch ends so long after its replica has died
LAST_SECOND = 253402300799  # of the year 9999
ENTRY = re.compile(rb"(\d{1,5}) (\d{1,5}) (\d{1,19}) (-?\d{1,19}) (\d{1,9}) " + rb"([^\0]*)\0" * 4)
EVENT_TYPES = {"create": "CREATE", "write": "WRITE", "remove": "REMOVE", "rename": "RENAME", "attributes": "CHMOD"}


class PathRequest(Message):
    path: str = ""


class ListRequest(PathRequest):
    depth: Number = 0


class MoveRequest(Message):
    source: str = Field(min_length=1)
    destination: str = Field(min_length=1)


class WatchRequest(PathRequest):
    recursive: bool = False
    include_entry: bool = False


class WatcherRequest(Message):
    watcher_id: str = Field(pattern=r"^[0-9a-f]{32}(/[^\x00]*)?$", max_length=32 + PATH_MAX)

    def watch(self, caller: Caller) -> Watch:
        return Watch(caller.guest, self.watcher_id[:32], self.watcher_id[:32])

    @property
    def directory(self) -> str:
        return self.watcher_id[32:]


def _entry(top: str, match: re.Match[bytes]) -> Json:
    mode, followed_mode, size, seconds, nanoseconds = map(int, match.groups()[:5])
    below, owner, group, target = (text.decode(errors="replace") for text in match.groups()[5:])
    first, *names = below.split("/")
    if first or not all(map(is_file_name, names)):
        raise Error(f"describe {top!r}: the guest sent a path outside the directory")
    path = posixpath.join(top, below[1:]) if below else top
    modified = datetime.datetime.fromtimestamp(min(max(seconds, 0), LAST_SECOND), datetime.timezone.utc)
    return {"name": posixpath.basename(path) or "/", "path": path, "size": str(size), "owner": owner, "group": group,
            "type": "FILE_TYPE_DIRECTORY" if stat.S_ISDIR(followed_mode & 0xffff) else "FILE_TYPE_FILE",
            "mode": followed_mode & 0o777, "permissions": stat.filemode(mode & 0xffff),
            "modifiedTime": f"{modified:%Y-%m-%dT%H:%M:%S}.{nanoseconds:09}Z",
            **({"symlinkTarget": target} if target else {})}


def parse_entries(top: str, data: bytes) -> list[Json]:
    """Sorted by name, with each directory before its entries."""
    entries: list[Json] = []
    position = 0
    while match := ENTRY.match(data, position):
        if len(entries) == ENTRIES_MAX or len(entries) * len(top) > LISTING_BYTES:
            raise Refusal(400, f"list {top!r}: there are more than {len(entries)} entries; run a command instead")
        entries.append(_entry(top, match))
        position = match.end()
    if position != len(data):
        raise Error(f"describe {top!r}: the guest sent a malformed entry")
    return sorted(entries, key=lambda entry: entry["path"].replace("/", "\0"))


async def _describe(caller: Caller, path: str) -> Json:
    if match := ENTRY.match(await repeating(lambda: caller.tool("describe", path, 0))):
        return {"entry": _entry(path, match)}
    raise Error(f"describe {path!r}: the guest sent no entry")


async def stat_file(caller: Caller, message: PathRequest) -> Json:
    try:
        return await _describe(caller, await caller.resolve(message.path))
    except NotADirectoryError as error:
        raise Refusal(404, str(error)) from None


async def list_directory(caller: Caller, message: ListRequest) -> Json:
    path = await caller.resolve(message.path)
    output = await repeating(lambda: caller.tool("describe", path, message.depth or 1, limit=LISTING_BYTES))
    # Each entry has four fields, and repeats the directory's path.
    caller.allowance.need("paths", TEXT_FACTOR // 2 * min(output.count(0) // 4 * len(path.encode()), 4 * LISTING_BYTES))
    return {"entries": await parsed(functools.partial(parse_entries, path), output)}


async def make_directory(caller: Caller, message: PathRequest) -> Json:
    path = await caller.resolve(message.path)
    with contextlib.suppress(FileNotFoundError):
        await _describe(caller, path + "/")
        raise Refusal(409, f"the directory {path!r} exists")
    await repeating(lambda: caller.tool("mkdir", path))
    return await _describe(caller, path)


async def move(caller: Caller, message: MoveRequest) -> Json:
    destination = await caller.resolve(message.destination)
    await caller.tool("rename", await caller.resolve(message.source), destination)
    return await _describe(caller, destination)


async def remove(caller: Caller, message: PathRequest) -> Json:
    if (path := await caller.resolve(message.path)) == "/" or not message.path:
        raise Refusal(400, "the path to remove must not be empty or /")
    with contextlib.suppress(FileNotFoundError):
        await repeating(lambda: caller.tool("remove-tree", path))
    return {}


async def _watch(caller: Caller, message: WatchRequest, unread_seconds: float) -> tuple[Watch, str]:
    """Also returns the directory for _with_entries()."""
    account = await caller.account()
    path = account.resolve(message.path)
    watch = await repeating(lambda: start_watch(caller.guest, caller.deadline_of("watch", path), path,
                                                message.recursive, account.file_rights, unread_seconds))
    return watch, path if message.include_entry else ""


def _event(event: FileEvent) -> Json:
    if event.kind == "overflow":
        raise Refusal(500, "the directory changed faster than its events were read, so some are lost; list it again")
    name = event.path.encode(errors="surrogateescape").decode(errors="replace")
    return {"name": name, "type": f"EVENT_TYPE_{EVENT_TYPES[event.kind]}"}


async def _with_entries(caller: Caller, directory: str, events: list[FileEvent]) -> AsyncIterator[Json]:
    """Unless `directory` is empty, adds each path's present entry. The events have been consumed in the guest, so an
    entry that cannot be had is left out."""
    entries: dict[str, Json] = {}
    size = 0
    for event in events:
        message = _event(event)
        if directory and event.kind not in ("remove", "rename"):
            try:
                if event.path not in entries and len(entries) < DESCRIBED_MAX:
                    entries[event.path] = {}
                    with contextlib.suppress(FileError):
                        entries[event.path] = await _describe(caller, posixpath.join(directory, message["name"]))
                size += len(json.dumps(entry := entries.get(event.path, {})))
                caller.allowance.need("entries", 8 * size)  # the objects, and the copies of their JSON
                message |= entry
            except (Error, Refusal):
                directory = ""
        yield message


async def watch_directory(caller: Caller, message: WatchRequest, stream: Stream) -> None:
    watch, directory = await _watch(caller, message, STREAM_UNREAD_SECONDS)
    try:
        await stream.begin({"start": {}}, {"keepalive": {}})
        while True:
            events = await watch.read(timeout=caller.seconds_left(math.inf))
            caller.allowance.need("events", TEXT_FACTOR // 2 * sum(len(each.kind + each.path) for each in events))
            async for event in _with_entries(caller, directory, events):
                await stream.send({"filesystem": event})
    finally:
        with contextlib.suppress(Error):
            await watch.close(timeout=STOP_SECONDS)


async def create_watcher(caller: Caller, message: WatchRequest) -> Json:
    watch, directory = await _watch(caller, message, UNREAD_SECONDS)
    return {"watcherId": watch.id + directory}


async def watcher_events(caller: Caller, message: WatcherRequest) -> Json:
    watch = message.watch(caller)
    caller.allowance.need("events", TEXT_FACTOR * BATCH_BYTES)  # a later refusal would lose them
    try:
        events = await watch.read(wait=False, timeout=caller.seconds_left())
    except CommandLost:
        raise Refusal(404, f"watcher {watch.id} has ended, or has another reader; start a new one") from None
    return {"events": [event async for event in _with_entries(caller, message.directory, events)]}


async def remove_watcher(caller: Caller, message: WatcherRequest) -> Json:
    await message.watch(caller).close(timeout=caller.seconds_left())
    return {}


ROUTES = [
    unary("/filesystem.Filesystem/Stat", PathRequest, stat_file),
    unary("/filesystem.Filesystem/ListDir", ListRequest, list_directory),
    unary("/filesystem.Filesystem/MakeDir", PathRequest, make_directory),
    unary("/filesystem.Filesystem/Move", MoveRequest, move),
    unary("/filesystem.Filesystem/Remove", PathRequest, remove),
    server_stream("/filesystem.Filesystem/WatchDir", WatchRequest, watch_directory),
    unary("/filesystem.Filesystem/CreateWatcher", WatchRequest, create_watcher),
    unary("/filesystem.Filesystem/GetWatcherEvents", WatcherRequest, watcher_events),
    unary("/filesystem.Filesystem/RemoveWatcher", WatcherRequest, remove_watcher)]
