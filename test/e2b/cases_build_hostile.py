"""What a stage or an archive may send must harm neither the client nor the guest that gets it."""
import gzip
import lzma
import os
import tarfile
import time
import tracemalloc
from unittest import mock

from cases_build_client import folder_with
from cases_envd import raised
from cocoon_sandbox import BuildError
from cocoon_sandbox._build import export, unpacking
from cocoon_sandbox._build.context import Context
from cocoon_sandbox._build.dockerfile import Recipe
from cocoon_sandbox._deadline import Deadline
from cocoon_sandbox._waiting import run_blocking

from cases import expect, expect_in
from oci_layout import NET_RAW, entry, hard_link, symlink, tar_of


def header(name, kind=tarfile.REGTYPE, size=0, target=""):
    info = tarfile.TarInfo(name)
    info.type, info.size, info.linkname = kind, size, target
    return info.tobuf(tarfile.GNU_FORMAT)


def stages_send_only_their_tree(case):
    folder, top = folder_with(case, {}), header(".", tarfile.DIRTYPE)

    def exported(data, pattern="/out", children=()):
        async def pack(_path, file, *_):
            file.write(data)
        builder, omitted = mock.AsyncMock(pack=pack, **{"list.return_value": children}), []
        run_blocking(export.export(builder, [pattern], folder / "archive", Deadline("build", 60), omitted.append))
        with tarfile.open(folder / "archive") as archive:
            return [(each.name, each.linkname) for each in archive], omitted
    expect("a proper tree", exported(top + header("./d", tarfile.DIRTYPE) + header("./d/a") + header("./pipe", b"O")
                                     + header("./b", tarfile.LNKTYPE, target="./d/a") + header("./c", tarfile.SYMTYPE, target="/x")),
           ([("000000/out", ""), ("000000/out/d", ""), ("000000/out/d/a", ""), ("000000/out/b", "000000/out/d/a"),
             ("000000/out/c", "/x"), ("links", "")], ["/out/pipe"]))
    for data in (top + header("./../../000000.unpack"), top + header("/etc/passwd"), top + header(".x"), top + top,
                 top + header("./link", tarfile.SYMTYPE, target="/etc") + header("./link/passwd"),
                 header(".", tarfile.SYMTYPE, target="/etc") + header("./passwd"),
                 top + header("./a", tarfile.LNKTYPE, target="/etc/shadow"), top + header("./a", tarfile.XHDTYPE),
                 top + header("./a", tarfile.CHRTYPE), top + header("./a", size=1000), header(".", tarfile.GNUTYPE_LONGNAME, 1 << 30),
                 top + header("./a", tarfile.SYMTYPE, 512) + header("../../outside")):
        raised(ValueError, "malformed archive", exported, data)
    child = mock.Mock()
    child.name = "a"
    raised(ValueError, "more than 10000 matches", exported, top, "/*/*/*", [child] * 200)


def archives_are_bounded(case):
    folder, temporary = folder_with(case, {}), folder_with(case, {})

    def packed(data, instruction="ADD"):
        (folder / "a").write_bytes(data)
        recipe = Recipe(f"FROM a\n{instruction} . a /", {}, Context(folder, folder / "Dockerfile"), {})
        recipe.pack(temporary)
        return "".join(recipe.warnings)
    first = header("first")
    for data in (header("a", tarfile.GNUTYPE_LONGNAME, 1 << 33), first + header("a", tarfile.XHDTYPE, 1 << 33),
                 first + (header("a", tarfile.GNUTYPE_LONGNAME, 1) + bytes(512)) * 2000):
        raised(BuildError, "line 2 of the Dockerfile: ADD: the header of an entry in the archive exceeds", packed, gzip.compress(data))
    raised(BuildError, "a unpacks to more than", packed, gzip.compress(header("a", size=1 << 40)))
    with mock.patch("cocoon_sandbox._build.context.shutil", **{"disk_usage.return_value.free": 30 << 20}):
        raised(BuildError, "more than 10485760 bytes; free space", packed, lzma.compress(tar_of([entry("a", bytes(6 << 20))] * 2), preset=0))
    whole = lzma.compress(tar_of([entry("a", os.urandom(100_000))]))
    for data in (whole[:50_000], whole[:50_000] + bytes(1000) + whole[51_000:]):
        raised(BuildError, "a cannot be unpacked", packed, data)
    expect("warnings of an ordinary archive", packed(tar_of([entry("a"), hard_link("b", "a"), symlink("c", "a")])), "")
    expect_in("the warning", "This affects './ping', of 1", packed(tar_of([entry("ping", xattrs={"security.capability": NET_RAW})])))
    os.mkfifo(folder / "pipe")
    expect_in("the warning", "This affects 'pipe', of 1", packed(b"", "COPY"))


def entries_take_no_memory(case):
    (path := folder_with(case, {}) / "a").write_bytes(gzip.compress(header("a" * 4000) * 5000))
    with open(path.with_name("plain"), "wb") as plain, open(os.devnull, "wb") as script:
        tracemalloc.start()
        unpacking.rewrite(path, plain, script, 1 << 30, print)
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        expect(f"20 MB of names with a peak of {peak} bytes", (plain.tell() > 20_000_000, peak < 10_000_000), (True, True))


def texts_are_read_quickly(case):
    folder, begun = folder_with(case, {}), time.thread_time()

    def plan(text):
        return Recipe(text, {}, Context(folder, folder / "Dockerfile"), {})
    expect("warnings after a banner", plan("# ==========\n" * 40 + "FROM a").warnings, [])
    raised(BuildError, "its replacements could exceed", plan, f"FROM a\nARG A={'x' * 100_000}\nARG B=${{A//x/$A}}")
    raised(BuildError, "line 2", plan, "FROM a\nARG A=" + "${A:-" * 2000)
    expect("a replacement", plan("FROM a\nARG A=1.2.3\nENV B=${A//./_}").stages[0].variables["B"], "1_2_3")
    expect("less than 10 s of CPU time", time.thread_time() - begun < 10, True)


QUICK = [stages_send_only_their_tree, archives_are_bounded, texts_are_read_quickly]
CASES = QUICK
ALONE = [entries_take_no_memory]
