"""Seeded fuzzing of what guest calls parse, from clients and from guests. Only a Refusal or an Error may result."""
import asyncio
import contextlib
import gzip
import json
import posixpath
import random

from cases_envd import enveloped, raised
from cocoon_sandbox import Error
from cocoon_sandbox._relay import NOTE_BYTES, parse_notes
from cocoon_sandbox._watch import parse_events
from cocoon_sandbox.integrations.e2b.envd import bodies, filesystem, process, rpc
from cocoon_sandbox.integrations.e2b.errors import Refusal
from cocoon_sandbox.integrations.e2b.limits import Allowance, Shares

from cases import expect

ROUNDS = 600
PIECES = [b"", b"\0", b"/", b"/../", b"\xff", b"9", b"9" * 15, b"-", b'"', b"\\ud800", b"\\u0000", b"\r\n", b"--b"]
START = {"process": {"cmd": "sh", "args": ["-c", "x"], "envs": {"A": "a"}}, "pty": {"size": {"rows": 1}}, "tag": "t"}


def mutations(data):
    chance = random.Random(1)
    for _ in range(ROUNDS):
        changed = bytearray(data)
        for _ in range(chance.randint(1, 3)):
            start = chance.randrange(len(changed))
            changed[start:start + chance.randrange(3)] = chance.choice([*PIECES, chance.randbytes(1)])
        yield bytes(changed)


async def split(data, size):
    for start in range(0, len(data), size):
        yield data[start:start + size]


async def collected(items):
    return [item async for item in items]


async def inflated(chunks):
    return b"".join(await collected(bodies.evened(bodies.decompressed(chunks))))


async def form(chunks):
    return [(name, b"".join(await collected(content))) async for name, content in bodies.Form(chunks, b"b").files()]


async def tags(chunks):
    allowance = Allowance(Shares("bytes", 1 << 20, 1 << 20), "fuzz")
    return [message.tag async for message in rpc.messages(process.StartRequest, chunks, allowance)]


async def request_bodies():
    part = b'--b\r\nContent-Disposition: form-data; name="%s"; filename="a/b"\r\n\r\n%s\r\n'
    parts = part % (b"file", b"x\r\n--c") + part % (b"other", b"y") + part % (b"file", b"") + b"--b--\r\n"
    for parse, data, wanted in ((inflated, gzip.compress(bytes(65537), mtime=0) * 2, bytes(131074)),
                                (form, parts, [("a/b", b"x\r\n--c"), ("a/b", b"")]),
                                (tags, enveloped(START, START), ["t", "t"])):
        for size in range(1, len(data) + 1):
            expect(f"{parse.__name__} in chunks of {size}", await parse(split(data, size)) == wanted, True)
        for changed in mutations(data):
            with contextlib.suppress(Refusal):
                await parse(split(changed, 50))


def guest_call_parsers(_):
    asyncio.run(request_bodies())
    bomb = bodies.limited(bodies.decompressed(split(gzip.compress(bytes(1 << 20)), 4096)), 100_000)
    raised(Refusal, "exceeds 100000", asyncio.run, collected(bomb))
    for kind, message in ((process.StartRequest, START), (process.Data, {"input": {"stdin": "b25l"}})):
        for data in mutations(json.dumps(message).encode()):
            with contextlib.suppress(Refusal):
                repr(rpc.parse(kind, data)).encode()
    worst = {**START, "process": {"cmd": "\1" * 999, "args": ["\1" * 999] * 9}, "tag": "\1" * 128}
    expect("the longest note fits", len(process.StartRequest(**worst).note().encode()) <= NOTE_BYTES, True)

    entry, paths = b"41471 33188 4 1700000000 5 /a/b\0user\0group\0/target\0", []
    raised(Refusal, "more than 20000", filesystem.parse_entries, "/top", entry * 20001)
    for data in mutations(entry * 2):
        with contextlib.suppress(Error):
            entries = json.dumps(filesystem.parse_entries("/top", data), ensure_ascii=False).encode()
            paths += [each["path"] for each in json.loads(entries)]
    for data in mutations(b"mark 1\0create a/b/\0overflow \0write c\0"):
        with contextlib.suppress(Error):
            paths += [posixpath.join("/top", event.path) for event in parse_events("watch", data)]
    expect("the directories of all paths", {posixpath.normpath(path).split("/")[1] for path in paths}, {"top"})
    for data in mutations(b"a" * 32 + b" 7 -1 10 0 {}\0"):
        with contextlib.suppress(Error):
            expect("the pids fit", all(noted.pid < 1 << 32 for noted in parse_notes("list", data)), True)


CASES = QUICK = [guest_call_parsers]
