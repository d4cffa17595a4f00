"""The bodies of uploads, as streams of chunks. None of these holds more than a few chunks."""
import asyncio
import collections
import logging
import zlib
from collections.abc import AsyncIterator

from python_multipart.exceptions import FormParserError
from python_multipart.multipart import MultipartParser, parse_options_header

from ...._streams import CHUNK_BYTES
from ..errors import Refusal

Chunks = AsyncIterator[bytes]
GZIP = 16 + zlib.MAX_WBITS
PARTS_MAX = 10_000
logging.getLogger("python_multipart").setLevel(logging.ERROR)  # its warnings repeat what the client is told


async def limited(chunks: Chunks, limit: int) -> Chunks:
    total = 0
    async for chunk in chunks:
        total += len(chunk)
        if total > limit:
            raise Refusal(413, f"the upload exceeds {limit} bytes; send it in several files")
        yield chunk


async def evened(chunks: Chunks) -> Chunks:
    """All but the last have CHUNK_BYTES, and none is empty."""
    pending = bytearray()
    async for chunk in chunks:
        pending += chunk
        while len(pending) >= CHUNK_BYTES:
            yield bytes(pending[:CHUNK_BYTES])
            del pending[:CHUNK_BYTES]
    if pending:
        yield bytes(pending)


async def decompressed(chunks: Chunks) -> Chunks:
    inflater = zlib.decompressobj(GZIP)
    async for rest in chunks:
        while rest:
            if inflater.eof:
                inflater = zlib.decompressobj(GZIP)
            try:
                data = inflater.decompress(rest, CHUNK_BYTES)
            except zlib.error as error:
                raise Refusal(400, f"the body is not valid gzip: {error}") from None
            rest = inflater.unused_data if inflater.eof else inflater.unconsumed_tail
            yield data
            await asyncio.sleep(0)  # a small chunk can take long to expand
    if not inflater.eof:
        raise Refusal(400, "the body's gzip stream is incomplete")


class Form:
    """A multipart body. Its events are a part's Content-Disposition, its data, and None for its end."""

    def __init__(self, chunks: Chunks, boundary: bytes) -> None:
        self._chunks, self._parts, self._is_complete = chunks, 0, False
        self._events: collections.deque[dict[bytes, bytes] | bytes | None] = collections.deque()
        self._field, self._value, self._disposition = bytearray(), bytearray(), b""
        try:
            self._parser = MultipartParser(boundary, {
                "on_header_field": lambda data, start, end: self._field.extend(data[start:end]),
                "on_header_value": lambda data, start, end: self._value.extend(data[start:end]),
                "on_header_end": self._end_header, "on_headers_finished": self._begin_part,
                "on_part_data": lambda data, start, end: self._events.append(bytes(data[start:end])),
                "on_part_end": lambda: self._events.append(None), "on_end": self._end})
        except FormParserError as error:
            raise Refusal(400, f"the multipart boundary is invalid: {error}") from None

    async def files(self) -> AsyncIterator[tuple[str, Chunks]]:
        """The file name and content of each part that is named `file`. The content must be read before the next."""
        while await self._has_event():
            if isinstance(event := self._events.popleft(), dict) and event.get(b"name") == b"file":
                # Forms escape these three characters, and no others.
                name = event.get(b"filename", b"").replace(b"%22", b'"').replace(b"%0A", b"\n").replace(b"%0D", b"\r")
                yield name.decode(errors="replace"), self._content()

    async def _content(self) -> Chunks:
        while await self._has_event() and isinstance(event := self._events.popleft(), bytes):
            yield event

    async def _has_event(self) -> bool:
        while not self._events:
            if (chunk := await anext(self._chunks, None)) is None:
                if not self._is_complete:
                    raise Refusal(400, "the multipart body is incomplete")
                return False
            try:
                self._parser.write(chunk)
            except FormParserError as error:
                raise Refusal(400, f"the multipart body is malformed: {error}") from None
        return True

    def _end_header(self) -> None:
        if self._field.lower() == b"content-disposition":
            self._disposition = bytes(self._value)
        self._field.clear()
        self._value.clear()

    def _begin_part(self) -> None:
        self._parts += 1
        if self._parts > PARTS_MAX:
            raise Refusal(413, f"the upload has more than {PARTS_MAX} files; send them in several requests")
        self._events.append(parse_options_header(self._disposition)[1])
        self._disposition = b""

    def _end(self) -> None:
        self._is_complete = True
