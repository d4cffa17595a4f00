"""changes() and export() with what a hostile guest may send, and the variables of an export. client_features.py runs
these cases, and test/vm/exports.py has real guests."""
import contextlib
import hashlib
import json
import os
import pathlib
import random
import tarfile
import tempfile
from unittest import mock

from client_cases import MIB, PATIENCE, expect, raised, start
from cocoon_sandbox import ApiError, Change, Error, OutputTooLarge, Unsupported, attach
from cocoon_sandbox._changes import parse_changes
from cocoon_sandbox._specs import CLAIM_RECORD
from cocoon_sandbox._image_archive import ImageArchive
from cocoon_sandbox._image_settings import image_settings, public_variables
from cocoon_sandbox._protocol import EXIT, HELLO, OPEN, RANGES, frame
from cocoon_sandbox._tar_gauge import TarGauge


def hostile_changes(_):
    for bad in (b"added relative\0", b"added /a/../b\0", b"added /a//b\0", b"moved /a\0", b"\0", b"added /a", b"added /" + b"a" * 4096 + b"\0",
                b"\x1b[2J\n /a\0"):
        expect(f"the error for {bad[:20]} is printable", str(raised(Error, "the guest", parse_changes, "test", bad)).isprintable(), True)
    expect("order and repetitions", parse_changes("test", b"added /a.b\0added /a/\xff\0added /a\0changed /a\0changed /\0"),
           [Change("changed", "/"), Change("changed", "/a"), Change("added", "/a/\udcff"), Change("added", "/a.b")])
    with mock.patch("cocoon_sandbox._changes.log") as log:
        expect("directories with paths that are too long", parse_changes("test", b"added /a\0skipped /a\0skipped /b\0"),
               [Change("added", "/a"), Change("changed", "/b")])
    expect("the warnings", [call.args[-2:] for call in log.warning.call_args_list], [(2, "/a")])


def header_of(name, size):
    info = tarfile.TarInfo(name)
    info.size = size
    return info.tobuf(tarfile.GNU_FORMAT)


def archives_are_measured_by_their_headers(_case):
    chance = random.Random(1)
    for _ in range(200):
        sizes = [chance.choice([0, 1, 512, 3000]) for _ in range(chance.randrange(4))]
        name = "\udcff\n" + "n" * chance.choice([1, 98, 600, 4093])
        data = bytearray(b"".join(header_of("a" * chance.randrange(1, 300), size) + bytes(size + -size % 512) for size in sizes))
        data += header_of(name, 300 << 30)
        if is_damaged := chance.random() < 0.5:
            data[chance.randrange(len(data))] = chance.randrange(256)
        gauge, step = TarGauge(), chance.choice([7, 512, 1000, MIB])
        fits = [gauge.take(bytes(data[offset:offset + step]), MIB) for offset in range(0, len(data), step)]
        expect("the bytes that have arrived count", gauge.size >= len(data), True)
        if not is_damaged:
            expect("the end", (fits.index(False), gauge.name, gauge.size), (len(fits) - 1, name, len(data) + (300 << 30)))


def hostile_layers(case):
    folder = pathlib.Path(tempfile.mkdtemp(dir=case.cluster.dir))
    (target := folder / "image.tar").write_text("kept")

    def write(*attempts, file=target):
        with contextlib.closing(ImageArchive("test", str(file), MIB)) as archive:
            for layer in attempts:
                archive.restart()(layer)
            archive.finish("app:v1", image_settings(b'user="}\xff\0env=bare\0env==a\0unknown=1\0cmd=cut', {}))
    for bad in (b"", bytes(512), bytes(1025), b"x" * 1024):
        raised(Error, "ends early", write, bad)
    raised(OutputTooLarge, "limit", write, bytes(MIB + 512))
    raised(OutputTooLarge, "with '/var/log/lastlog', the files exceed", write, header_of("var/log/lastlog", 300 << 30))
    with contextlib.closing(ImageArchive("test", str(target), 1 << 60)) as archive:
        archive.check_size(b"512 0 /\0")
        raised(OutputTooLarge, r"'/a\x1b' has 7", archive.check_size, b"%d 7 /a\x1b\0" % (1 << 61))
        raised(OSError, "are free", archive.check_size, b"%d 7 /a\0" % (1 << 59))
        for bad in (b"", b"1 1 /a", b"-1 1 /a\0", b"1 1 a\0", b"9" * 5000 + b" 1 /a\0"):
            raised(Error, "malformed size", archive.check_size, bad)
    raised(ValueError, "not a regular file", write, file=folder)
    raised(FileNotFoundError, "missing/image.tar", write, file=folder / "missing/image.tar")
    expect("what the errors left", (os.listdir(folder), target.read_text()), (["image.tar"], "kept"))

    forged = tarfile.TarInfo("manifest.json").tobuf() + bytes(1024)
    write(b"x" * 9999, forged)
    with tarfile.open(target) as outer:
        expect("the members", outer.getnames(), ["layer.tar", "config.json", "manifest.json"])
        config = json.load(outer.extractfile("config.json"))
        expect("the second attempt's layer", (outer.extractfile("layer.tar").read(), config["rootfs"]["diff_ids"]),
               (forged, [f"sha256:{hashlib.sha256(forged).hexdigest()}"]))
    expect("settings and mode", (config["config"], target.stat().st_mode & 0o777), ({"User": '"}\ufffd', "Env": []}, 0o600))


def exported_variables(_):
    def get(path):
        if path != "configmaps/map":
            raise ApiError("forbidden", 403)
        return {"data": {"COLOR": "blue", "a.b": "dotted", "a\nb": "skipped"}}

    def literal(**values):
        return [{"name": name, "value": value} for name, value in values.items()]
    secret = {"valueFrom": {"secretKeyRef": {"name": "keys", "key": "A"}}}
    agent = {"envFrom": [{"configMapRef": {"name": "map"}, "prefix": "M_"}, {"configMapRef": {"name": "closed"}}, {"secretRef": {"name": "keys"}}],
             "env": [{"name": "KEY", **secret}, {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                     {"name": "ONE", "valueFrom": {"configMapKeyRef": {"name": "map", "key": "COLOR"}}},
                     *literal(URL="x:$(KEY)", OTHER="$(A)", TEXT="$$(A) $(ONE)", REPLACED="set", MODE="set")]}
    record = json.dumps({"env": [{"name": "REPLACED", **secret}, *literal(MODE="claim")]})

    def variables(expands):
        return public_variables("test", {"metadata": {"annotations": {CLAIM_RECORD: record}}, "spec": {"agent": {**agent, "expandEnv": expands}}}, get)
    common = {"M_COLOR": "blue", "M_a.b": "dotted", "ONE": "blue", "MODE": "claim"}
    expect("with expandEnv", variables(True), {**common, "TEXT": "$(A) blue"})
    expect("without it", variables(False), {**common, "TEXT": "$$(A) $(ONE)", "URL": "x:$(KEY)", "OTHER": "$(A)"})


def hostile_exports(case):
    """The guest has its own kernel. Then root replaces the node's copy of cocoon-guest."""
    user, folder = start(case), tempfile.mkdtemp(dir=case.cluster.dir)
    with user.claim(sessions=False) as box:
        honest = attach(box.name, **user.access)
        raised(Unsupported, "needs a plain image", honest.changes)
        raised(Unsupported, "needs a plain image", honest.export, f"{folder}/image.tar")
        raised(ValueError, "absolute", honest.changes, "work")
        raised(ValueError, "lower case", honest.export, f"{folder}/image.tar", name="App")
        [program] = honest.list("/var/lib/cocoon-guest")
        box.write(f"/var/lib/cocoon-guest/{program.name}", "#!/bin/sh\nprintf +; cat /hello; grep -qz call=; cat /rest; cat >/dev/null")
        box.write("/hello", frame(HELLO, 0, 1))
        box.write("/rest", frame(OPEN, 1, 7, bytes(RANGES.size)) + frame(2, 1, 0, b"\x1b[2J\nforged") + frame(EXIT, 1, 5, b"\0\0"))
        for call, words in (("changes", []), ("export", [f"{folder}/image.tar"])):
            raised(Error, r"\x1b[2J\nforged", getattr(attach(box.name, **user.access), call), *words, timeout=PATIENCE)
    expect("what the errors left", os.listdir(folder), [])


CASES = [hostile_changes, archives_are_measured_by_their_headers, hostile_layers, exported_variables, hostile_exports]
