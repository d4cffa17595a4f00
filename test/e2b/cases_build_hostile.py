"""What a stage or an archive may send must harm neither the client nor the guest that gets it."""
import gzip
import itertools
import json
import lzma
import os
import tarfile
import tracemalloc
from compression import zstd
from unittest import mock

from cases_build_client import folder_with
from cases_envd import raised
from cocoon_sandbox import BuildError
from cocoon_sandbox._build import export, planning, steps, unpacking
from cocoon_sandbox._build.context import Context
from cocoon_sandbox._build.dockerfile import Recipe
from cocoon_sandbox._deadline import Deadline
from cocoon_sandbox._waiting import run_blocking
from cocoon_sandbox.integrations.e2b import build_plan, limits, options

from cases import expect, expect_in
from oci_layout import NET_RAW, entry, hard_link, symlink, tar_of

BACKTRACKING = "${A##*a*a*a*a*a*a*a*ab}"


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
        run_blocking(export.export(builder, [pattern], folder / "archive", Deadline("build", 60), lambda *omission: omitted.append(omission)))
        with tarfile.open(folder / "archive") as archive:
            return [(each.name, each.linkname) for each in archive], omitted
    expect("a proper tree", exported(top + header("./d", tarfile.DIRTYPE) + header("./d/a") + header("./pipe", b"O")
                                     + header("./b", tarfile.LNKTYPE, target="./d/a") + header("./c", tarfile.SYMTYPE, target="/x")),
           ([("000000/out", ""), ("000000/out/d", ""), ("000000/out/d/a", ""), ("000000/out/b", "000000/out/d/a"),
             ("000000/out/c", "/x"), ("links", "")], [("/out/pipe", False)]))
    for note, has_capabilities in (("", True), ("no-capabilities", False)):
        expect(f"an omission with the note {note!r}, before its file", exported(top + header("./a", b"O", target=note) + header("./a"))[1][-1],
               ("/out/a", has_capabilities))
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
        if data is not None:
            (folder / "a").write_bytes(data)
        plan = planning.plan(folder, folder / "Dockerfile", f"FROM a\n{instruction} . a /", {}, {}, None)[1]
        return "".join(planning.pack(folder, folder / "Dockerfile", plan.archives, temporary)[1])
    raised(BuildError, "a unpacks to more than", packed, gzip.compress(header("a", size=1 << 40)))
    with mock.patch("cocoon_sandbox._build.context.space_in", return_value=10 << 20):
        raised(BuildError, "more than 10485760 bytes; free space", packed, lzma.compress(tar_of([entry("a", bytes(6 << 20))] * 2), preset=0))
    raised(BuildError, "a unpacks to more than", packed, zstd.compress(header("a", size=1 << 40)))
    raised(BuildError, "a cannot be unpacked", packed, zstd.compress(tar_of([entry("a", os.urandom(1_000_000))]))[:500_000])
    whole = lzma.compress(tar_of([entry("a", os.urandom(100_000))]))
    for data in (whole[:50_000], whole[:50_000] + bytes(1000) + whole[51_000:]):
        raised(BuildError, "a cannot be unpacked", packed, data)
    expect("warnings of an ordinary archive", packed(tar_of([entry("a"), hard_link("b", "a"), symlink("c", "a")])), "")
    expect_in("the warning", "This affects './noted', of 1", packed(tar_of([entry("noted", xattrs={"user.note": b"a"})])))
    raised(BuildError, "line 2 of the Dockerfile: ADD: './ping' would lose its extended attributes, such as file capabilities", packed,
           tar_of([entry("ping", xattrs={"security.capability": NET_RAW})]))
    os.setxattr(folder / "a", "security.capability", NET_RAW)
    raised(BuildError, "COPY: 'a' would lose", packed, None, "COPY")
    expect_in("the warning of a mount", "This affects 'a', of 1", packed(None, "RUN --mount=target=/a"))
    (folder / "a").unlink()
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


def texts_are_expanded(case):
    """test/integration/test_planner.py has those that exceed the budget."""
    folder = folder_with(case, {})

    def plan(text):
        return Recipe(text, {}, Context(folder, folder / "Dockerfile"), {})
    expect("warnings after a banner", plan("# ==========\n" * 40 + "FROM a").warnings, [])
    raised(BuildError, "line 2", plan, "FROM a\nARG A=" + "${A:-" * 2000)
    expect("a replacement", plan("FROM a\nARG A=1.2.3\nENV B=${A//./_}").stages[0].variables["B"], "1_2_3")


def the_largest_template_has_a_small_plan(case):
    """The server neither expands nor unpacks, so its plan grows only with the request."""
    for kind, count in itertools.product(("RUN", "USER", "WORKDIR", "ENV", "COPY"), (1, limits.BUILD_STEPS)):
        word = (BACKTRACKING + "'" * (128 << 10))[:(60 << 10) // count]
        step = {"type": kind, "args": [word] * (2 if kind in ("ENV", "COPY") else 1), "filesHash": "a" * 64}
        plan = options.parse(build_plan.Plan, json.dumps({"fromImage": "a", "steps": [step] * count}).encode())
        size = len(steps.script(build_plan.steps_of(plan, False)))
        expect(f"{count} times {kind} give a script of {size} bytes", size < 2 << 20, True)


QUICK = [stages_send_only_their_tree, archives_are_bounded, texts_are_expanded, the_largest_template_has_a_small_plan]
CASES = QUICK
ALONE = [entries_take_no_memory]
