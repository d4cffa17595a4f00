"""What calls return. All of it comes from the guest."""
import codecs
import dataclasses
import re
import stat

from ._errors import Error

ENTRY = re.compile(rb"(\d{1,5}) (\d{1,10}) (\d{1,10}) (\d{1,19}) (-?\d{1,19}) (\d{1,9}) ([^\0]*)\0([^\0]*)\0")
_Decoder = codecs.getincrementaldecoder("utf-8")


def unfinished_character(data: bytes) -> bytes:
    """The bytes at the end of UTF-8 that later output may complete."""
    decoder = _Decoder("replace")
    decoder.decode(data[-3:])
    return decoder.getstate()[0]


@dataclasses.dataclass(frozen=True)
class Result:
    """The exit code is 128 + N after signal N. If the program could not start, it is 126 or 127, and `errno` says why.

    `out_of_memory`: the guest's kernel killed one of its processes for lack of memory. Only sessions report that, and
    not those with old guests."""
    exit_code: int
    stdout: bytes
    stderr: bytes
    truncated: bool = False
    errno: int = dataclasses.field(default=0, compare=False, repr=False)
    out_of_memory: bool = dataclasses.field(default=False, compare=False)
    _begun: bytes = dataclasses.field(default=b"", compare=False, repr=False)  # the unfinished character of earlier reads

    @property
    def text(self) -> str:
        """Standard output as UTF-8, with invalid bytes replaced."""
        return (self._begun + self.stdout).decode(errors="replace")


@dataclasses.dataclass(frozen=True)
class Output:
    """The next output of a process. `exit_code` is None until its end. `truncated`: older output was discarded unread."""
    exit_code: int | None
    stdout: bytes
    stderr: bytes
    truncated: bool
    out_of_memory: bool = dataclasses.field(default=False, compare=False)
    _begun: bytes = dataclasses.field(default=b"", compare=False, repr=False)  # the unfinished character of earlier reads

    @property
    def text(self) -> str:
        """Standard output as UTF-8, with invalid bytes replaced. A character that is split between two calls is in
        the text of the second."""
        return _Decoder("replace").decode(self._begun + self.stdout, final=self.exit_code is not None)


@dataclasses.dataclass(frozen=True, slots=True)
class FileInfo:
    """`mode` is st_mode, with the type. `modified` is in seconds since 1970. `target` is that of a symbolic link."""
    name: str
    mode: int
    uid: int
    gid: int
    size: int
    modified: float
    target: str

    @property
    def is_file(self) -> bool:
        return stat.S_ISREG(self.mode)

    @property
    def is_dir(self) -> bool:
        return stat.S_ISDIR(self.mode)

    @property
    def is_symlink(self) -> bool:
        return stat.S_ISLNK(self.mode)


def parse_entries(what: str, data: bytes) -> list[FileInfo]:
    entries, position = [], 0
    while match := ENTRY.match(data, position):
        mode, uid, gid, size, seconds, nanoseconds = map(int, match.groups()[:6])
        name, target = (text.decode(errors="surrogateescape") for text in match.groups()[6:])
        entries.append(FileInfo(name, mode & 0xffff, uid, gid, size, seconds + nanoseconds / 1e9, target))
        position = match.end()
    if position != len(data):
        raise Error(f"{what}: the guest sent a malformed entry")
    return entries
