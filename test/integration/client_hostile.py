"""The Python client with what a hostile guest may send. client_features.py runs these cases."""
import contextlib
import random
import tarfile

from client_cases import MIB, PATIENCE, expect, raised, start
from client_tools import tree_of, warnings_about
from cocoon_sandbox import Error, OutputTooLarge, attach
from cocoon_sandbox._archive import Extractor
from cocoon_sandbox._protocol import EXIT, HEADER, HELLO, OPEN, RANGES, WINDOW_BYTES, Channel, frame


def entry(name, kind=tarfile.REGTYPE, target="", size=0):
    info = tarfile.TarInfo(name)
    info.type, info.linkname, info.size, info.mode = kind, target, size, 0o755
    return info.tobuf(tarfile.GNU_FORMAT)


def hostile_archives(case):
    # Deep enough that no ".." below could leave the test's own directory.
    top = case.cluster.dir.joinpath("hostile", *"x" * 40)
    outside, root = top / "outside", entry(".", tarfile.DIRTYPE)
    outside.mkdir(parents=True)
    (outside / "file").write_text("kept")
    before = tree_of(outside)

    def extract(target, *entries):
        with contextlib.closing(Extractor("test", top / "targets" / target, MIB)) as extractor:
            extractor.restart()(b"".join(entries) + bytes(1024))
            extractor.finish()
    extract("t", root)
    (top / "targets/t/old").symlink_to(outside)
    for bad in (entry("../../outside/file"), entry(str(outside / "file")), entry("./../../outside/file"), entry("./old/file"),
                entry("./a", size=-1), entry("./a", b"Z"),
                entry(".", tarfile.SYMTYPE, str(outside)), entry("./a", tarfile.GNUTYPE_LONGNAME, size=99999), entry("./short", size=9999),
                entry("./a", tarfile.SYMTYPE, str(outside)) + entry("./a/file"), b"x" * 512, bytes(MIB)):
        raised(Error, "refused", extract, "t", root, bad)
    raised(Error, "not copied", extract, "t", root, entry("./hard", tarfile.LNKTYPE, str(outside / "file")))
    extract("t", root, entry("./pipe", tarfile.FIFOTYPE))
    expect("what the refused archives left", tree_of(top / "targets/t"), {"old": str(outside)})
    used = entry("./d", tarfile.DIRTYPE) + entry("./d/first")
    raised(Error, "not a regular file", extract, "used", root, used, entry("./d", tarfile.SYMTYPE, "."), entry("./d/file"))
    raised(Error, "not a regular file", extract, "used", root, used, entry("./d"))
    (top / "targets/used/old").symlink_to(outside)
    raised(Error, "refused", extract, "used", root, used, entry("./old/file"))
    raised(Error, "follows its only file", extract, "single", entry("."), entry("./other"))
    (top / "targets/used/own").touch()
    raised(Error, "not copied", extract, "used", root, entry("./hard", tarfile.LNKTYPE, "./own"))
    raised(Error, "refused", extract, "used", root, used, entry("./d/first", tarfile.SYMTYPE, "../own"),
           entry("./hard", tarfile.LNKTYPE, "./d/first"))
    raised(OutputTooLarge, "limit", extract, "t", entry("./a", size=1 << 60))
    raised(OutputTooLarge, "limit", extract, "t", *(entry(f"./{number}") for number in range(300)))

    (project := top / "targets/project").joinpath("sub").mkdir(parents=True)
    (project / "data").symlink_to(outside)
    (project / "sub/current").symlink_to("../data")
    for name, target in {"through": "data/file", "to": "data", "indirect": "sub/current/file", "above": "sub",
                         "early": "late/data/file", "late": ".", "plain": "docs/readme"}.items():
        extract("project", root, entry(f"./{name}", tarfile.SYMTYPE, target))
    expect("what is kept beside the user's links", sorted(path.name for path in project.iterdir()),
           ["data", "early", "plain", "sub"])

    choice, links = random.Random(1), 0
    for number in range(400):
        entries = [entry("./" + "/".join(choice.choices("ab", k=choice.choice([1, 1, 2]))), choice.choice([tarfile.DIRTYPE, tarfile.SYMTYPE]),
                         "/".join(choice.choices(["a", "b", ".", ".."], k=choice.randint(1, 3)))) for _ in range(5)]
        with contextlib.suppress(Error, OSError), warnings_about("test"):
            extract(str(number), root, *entries, b"x" * 512)
        for path in (target := top.resolve() / "targets" / str(number)).rglob("*"):
            with contextlib.suppress(RuntimeError):  # a loop
                links += path.is_symlink()
                expect(f"{path} leads inside", path.resolve().is_relative_to(target), True)
    expect("the files outside, and that links were made", (tree_of(outside), links > 50), (before, True))


def hostile_service(case):
    """Root in the guest replaces the node's copy of cocoon-guest."""
    user, hello, opened = start(case), frame(HELLO, 0, 1), frame(OPEN, 1, 7, bytes(RANGES.size))
    unread = Channel()
    unread.receive(OPEN, 7, bytes(RANGES.size))
    unread.receive(1, 0, bytes(WINDOW_BYTES))
    raised(ValueError, "beyond its window", unread.receive, 1, WINDOW_BYTES, b"x")
    with user.claim(sessions=False) as box:
        [program] = attach(box.name, **user.access).list("/var/lib/cocoon-guest")
        box.write(f"/var/lib/cocoon-guest/{program.name}", "#!/bin/sh\nprintf +; cat /hello; grep -qz call=; cat /rest; cat >/dev/null")
        for first, rest, words in ((frame(HELLO, 0, 99), b"", "expected version 1"), (hello, HEADER.pack(1, 1, 0, 1 << 31), "a frame exceeds"),
                                   (hello, opened + frame(1, 1, 5, b"gap"), "out of order"), (hello, opened + frame(EXIT, 1, 999, b"\0\0"), "malformed")):
            box.write("/hello", first)
            box.write("/rest", rest)
            raised(Error, words, attach(box.name, **user.access).run, ["true"], timeout=PATIENCE)
        box.write(f"/var/lib/cocoon-guest/{program.name}", "#!/bin/sh\nprintf -")
        expect("a guest that cannot run it", attach(box.name, **user.access).run(["echo", "x"]).text, "x\n")


CASES = [hostile_archives, hostile_service]
