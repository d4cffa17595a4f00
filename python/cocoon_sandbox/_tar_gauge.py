"""Tells from the headers of a guest's tar archive how large it will become, so that a huge file is refused before its
content arrives. The archive is hostile: after a malformed header, its bytes are only counted. Pure."""
import tarfile

from ._archive import BLOCK, NAME_BYTES_MAX


class TarGauge:
    """The archive takes at least `size` bytes. `name` is that of the entry which has been announced last."""

    def __init__(self) -> None:
        self.size, self.name = 0, ""
        self._received = self._start = 0  # the next part begins at `_start`
        self._wanted, self._is_name = BLOCK, False  # that part is a header or a long name, and 0 bytes mean none
        self._part, self._long_name = bytearray(), ""

    def take(self, data: bytes, limit: int) -> bool:
        """Returns False at the entry with which `size` exceeds `limit`. The gauge is then of no further use."""
        first, self._received = self._received, self._received + len(data)
        while self._wanted and self.size <= limit and (position := self._start + len(self._part) - first) < len(data):
            self._part += data[position:position + self._wanted - len(self._part)]
            if len(self._part) == self._wanted:
                self._read(bytes(self._part))
                self._part.clear()
        self.size = max(self.size, self._received)
        return self.size <= limit

    def _read(self, part: bytes) -> None:
        self._start += len(part)
        if self._is_name:
            self._long_name = part.partition(b"\0")[0].decode(errors="surrogateescape")
            self._wanted, self._is_name = BLOCK, False
            return
        try:
            entry = tarfile.TarInfo.frombuf(part, "utf-8", "surrogateescape")
        except tarfile.HeaderError:  # the archive's end is one too
            self._wanted = 0
            return
        content = max(entry.size + -entry.size % BLOCK, 0)
        if entry.type == tarfile.GNUTYPE_LONGNAME and 0 < content <= NAME_BYTES_MAX:
            self._wanted, self._is_name = content, True
            return
        self._start = self.size = self._start + content
        if entry.type not in (tarfile.GNUTYPE_LONGLINK, tarfile.XHDTYPE):
            self.name, self._long_name = self._long_name or entry.name, ""
