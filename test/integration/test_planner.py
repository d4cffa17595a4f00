#!/usr/bin/env python3
"""Hostile Dockerfiles and contexts are planned or refused within 10 s of CPU time and 1 GiB. It needs no cluster.

Run it with the Python of hack/python-client. Most cases get a smaller budget, and as much less than 10 s. FULL=1 gives
all of them the real one, and SEEDS=N sets the number of random inputs."""
import asyncio
import bz2
import contextlib
import gzip
import lzma
import os
import pathlib
import random
import resource
import sys
import tarfile
import tempfile
import time
import zlib
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "python"), str(ROOT / "test/cluster")]
import cocoon_sandbox  # noqa: E402
import kubernetes  # noqa: E402
from case_runner import Results, choose  # noqa: E402
from cocoon_sandbox._build import context  # noqa: E402

SECONDS_MAX, BYTES_MAX, BUDGET_SECONDS = 10, 1 << 30, 6
SMALL = BUDGET_SECONDS if os.environ.get("FULL") else 0.25
PLANNED, CPU, MEMORY = "planned", "s of CPU time", "512 MiB of memory"
BACKTRACKING = f"ARG A={'a' * 60}\nARG B=${{A##*a*a*a*a*a*a*a*a*a*ab}}"


class Planned(Exception):
    """Replaces the first request to the cluster."""


@contextlib.contextmanager
def without_cluster(seconds):
    with mock.patch("cocoon_sandbox._api.Api.call", side_effect=Planned), contextlib.ExitStack() as stack:
        if seconds != BUDGET_SECONDS:
            stack.enter_context(mock.patch("cocoon_sandbox._build.budget.SECONDS", seconds))
        yield {"api_client": kubernetes.client.ApiClient(), "on_log": len}


def _build(folder, seconds, options):
    """In a process of its own, whose limits protect the machine from a fault."""
    for kind, limit in ((resource.RLIMIT_CPU, 2 * SECONDS_MAX), (resource.RLIMIT_AS, 2 * BYTES_MAX)):
        resource.setrlimit(kind, (limit, limit))
    try:
        with without_cluster(seconds) as access:
            cocoon_sandbox.build(folder, **access, **options)
    except (Planned, cocoon_sandbox.BuildError, cocoon_sandbox.Timeout) as error:
        used = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
        return str(error) or PLANNED, sum(each.ru_utime + each.ru_stime for each in used), sum(each.ru_maxrss for each in used) << 10


@contextlib.contextmanager
def context_of(lines, files):
    """A value is the content, the target of a link as a PurePath, or the size of a sparse file."""
    with tempfile.TemporaryDirectory(prefix="cocoon-context-") as folder:
        for name, value in {"Dockerfile": f"FROM x\n{lines}\n", **files}.items():
            (path := pathlib.Path(folder, name)).parent.mkdir(parents=True, exist_ok=True)
            if isinstance(value, pathlib.PurePath):
                path.symlink_to(value)
            elif isinstance(value, int):
                path.touch()
                os.truncate(path, value)
            else:
                path.write_bytes(value.encode() if isinstance(value, str) else value)
        yield pathlib.Path(folder)


def outcome(lines, files=(), seconds=SMALL, **options):
    with context_of(lines, dict(files)) as folder, ProcessPoolExecutor(1, get_context("fork")) as pool:
        text, cpu, memory = pool.submit(_build, folder, seconds, options).result()
    report = f"{cpu:.1f} s, {memory >> 20} MiB: {lines[:50]!r}: {text[:90]}"
    if os.environ.get("FULL"):
        print(report, flush=True)
    assert cpu < SECONDS_MAX - BUDGET_SECONDS + seconds and memory < BYTES_MAX and "planner's process" not in text, report
    return text


def expect(words, *arguments, **options):
    assert words in (text := outcome(*arguments, **options)), text


def header(name, kind=tarfile.REGTYPE, size=0):
    info = tarfile.TarInfo(name)
    info.type, info.size = kind, size
    return info.tobuf(tarfile.GNU_FORMAT)


def xz_with_dictionary(code):
    """The code 40 names a dictionary of 4 GiB."""
    data = bytearray(lzma.compress(header("a") + bytes(1024), preset=0))
    data[16] = code
    data[20:24] = zlib.crc32(data[12:20]).to_bytes(4, "little")
    return bytes(data)


def links(count):
    return {f"link{number}": pathlib.PurePath(".") for number in range(count)}


def a_pattern_in_a_variable():
    expect("line 3 of the Dockerfile: ARG: the plan exceeds its budget of 6 s of CPU time", BACKTRACKING, seconds=BUDGET_SECONDS)


def a_wildcard_through_links():
    expect("line 2 of the Dockerfile: COPY: the plan exceeds", "COPY */*/*/*/*/*/*/*/nothing /", links(10))


def a_repeated_shell():
    expect("RUN: the plan exceeds", f'SHELL ["{"a" * 200_000}"]\n' + "RUN x\n" * 20_000)


def a_large_dictionary():
    expect(f"line 2 of the Dockerfile: ADD: the plan exceeds its budget of {MEMORY}", "ADD a /", {"a": xz_with_dictionary(40)})
    expect(PLANNED, "ADD a /", {"a": xz_with_dictionary(28)})  # 64 MiB, as with xz -9


def a_pattern_in_dockerignore():
    expect(CPU, "COPY . /", {".dockerignore": "*a" * 12 + "b", "a" * 100: ""})


def an_archive_of_empty_files():
    expect(CPU, "ADD a /", {"a": gzip.compress(header("a") * 20_000) * 100})


def a_repeated_source():
    """Each read moves the end of the budget."""
    expect(CPU, "COPY " + "a " * 2000 + "/", {"a": bytes(8 << 20)}, seconds=max(SMALL, 1))


def a_large_header():
    start = gzip.compress(header("a", tarfile.GNUTYPE_LONGNAME, 1 << 33))
    expect(MEMORY, "ADD a /", {"a": start + gzip.compress(b"a" * (16 << 20)) * 64}, seconds=BUDGET_SECONDS)
    expect(PLANNED, "ADD a /", {"a": start})  # without the name it is no archive, and tarfile reserves nothing


def the_timeout_covers_planning():
    for lines, files in ((BACKTRACKING, {}), ("COPY . /", {".dockerignore": "*a" * 12 + "b", "a" * 100: ""})):
        expect("timed out after 1 s", lines, files, seconds=BUDGET_SECONDS, timeout=1)


def a_cancelled_build_ends_its_planner():
    async def cancel(folder, access):
        task = asyncio.ensure_future(cocoon_sandbox.aio.build(folder, **access))
        while not children():
            await asyncio.sleep(0.01)
        task.cancel()
        await asyncio.wait([task])

    def children():
        return "".join(path.read_text() for path in pathlib.Path("/proc/self/task").glob("*/children"))
    before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    with context_of(BACKTRACKING, {}) as folder, without_cluster(BUDGET_SECONDS) as access:
        asyncio.run(asyncio.wait_for(cancel(folder, access), 60))
        for _ in range(6000):
            time.sleep(0.01 * bool(children()))
        assert not children(), "the planner is still there"
    assert resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before < BUDGET_SECONDS / 2, "the planner has continued"


def large_contexts_are_no_fault():
    """Each of them needs more than this budget."""
    data = random.Random(1).randbytes(1 << 20)
    expect(PLANNED, "COPY . /", {f"{number % 50}/{number}": "a" for number in range(4000)}, seconds=0.1)
    expect(PLANNED, "COPY a /\nCOPY . /", {"a": data * 64}, seconds=0.1)
    # Small blocks, since time is paid back only between reads, and one large block can take the whole budget.
    expect(PLANNED, "ADD a /", {"a": bz2.compress(header("a", size=len(data)) + data, 1) * 4}, seconds=0.1)


def a_long_dockerignore_is_no_fault():
    files = {"deep/" * 30 + str(number): "a" for number in range(1000)}
    expect(PLANNED, "COPY . /", {**files, ".dockerignore": "".join(f"**/*.{number}\n" for number in range(100))}, seconds=0.5)


def ignored_paths_are_those_of_the_library():
    chance, answers = random.Random(1), set()
    for _ in range(500):
        lines = [chance.choice(["", "!"]) + "/".join(chance.choices(["a", "b", "*", "**"], k=chance.randint(1, 3))) for _ in range(4)]
        ours, theirs = context._Ignored(lines), context.PatternMatcher(lines)
        for path in ("/".join(chance.choices("abc", k=chance.randint(1, 4))) for _ in range(10)):
            assert ours.matches(path) == theirs.matches(path), (lines, path)
            answers.add(ours.matches(path))
    assert answers == {True, False}


def modules_in_the_context_do_not_run():
    with context_of("RUN true", {"json.py": "raise SystemExit(9)"}) as folder, contextlib.chdir(folder):
        with without_cluster(BUDGET_SECONDS) as access, contextlib.suppress(Planned):
            cocoon_sandbox.build(**access)


def hostile_part(chance):
    """Lines and files, at a scale from harmless to the stated limits."""
    scale, stars = chance.choice([2, 50, 5000, 100_000]), "*a" * chance.randrange(2, 20) + "b"
    name, pack = "a" * min(scale, 250), chance.choice([gzip.compress, bz2.compress, lzma.compress])
    return chance.choice([
        lambda: (f"ARG A={'a' * scale}\nARG B=${{A{chance.choice(['#', '##', '%', '%%'])}{stars}}}", {}),
        lambda: (f"ARG A={'a' * scale}\nWORKDIR ${{A//{chance.choice([stars, 'a', '?'])}/$A}}", {}),
        lambda: ("ARG A=ab\n" + "ARG A=$A$A\n" * min(scale, 60) + "RUN :", {}),
        lambda: ("ARG A=" + "${A:-" * scale + "}" * scale, {}),
        lambda: (f'SHELL ["\\ud83d\\ude00{"a" * scale}"]\n' + "RUN x\n" * scale, {}),
        lambda: ("WORKDIR /\n" + "WORKDIR a\n" * (scale // 2), {}),
        lambda: ("RUN " + "[" * scale, {}),
        lambda: (f"COPY --chmod={'+r' * scale}! Dockerfile /", {}),
        lambda: (f"COPY --from=y {chance.choice(['[', '*a', '[a-z]']) * scale} /", {}),
        lambda: ("COPY " + "*/" * min(scale, 20) + "* /", links(chance.randrange(1, 12))),
        lambda: (f"COPY {stars} loop* /", {name: "", "loop": pathlib.PurePath("loop")}),
        lambda: ("COPY . /", {".dockerignore": chance.choice([stars, "**/" * 30 + "b", "*b\n" * scale]), "d/" * 40 + name: ""}),
        lambda: ("COPY " + "tree " * scale + "/", {f"tree/{number}": bytes(20_000) for number in range(50)}),
        lambda: ("COPY sparse /", {"sparse": scale << 18}),
        lambda: ("ADD zeros /", {"zeros": pack(header("a", size=min(scale, 4000) << 20)) + pack(bytes(1 << 20)) * min(scale, 4000)}),
        lambda: ("ADD entries /", {"entries": pack(header(name) * 200) * min(scale, 5000)}),
        lambda: ("ADD names /", {"names": pack((header("a", tarfile.GNUTYPE_LONGNAME, 1) + bytes(512)) * min(scale, 3000))}),
        lambda: ("ADD window /", {"window": xz_with_dictionary(chance.randrange(41))}),
    ])()


def random_inputs():
    results = []
    for seed in range(int(os.environ.get("SEEDS", 30))):
        chance = random.Random(seed)
        parts = [hostile_part(chance) for _ in range(chance.randrange(1, 3))]
        text = chance.choice(["\n", "\nFROM x\nCOPY --from=0 a a\n"]).join(lines for lines, _ in parts)
        results.append(outcome(text[:(1 << 20) - 8], [item for _, files in parts for item in files.items()]))
    assert PLANNED in results and any(CPU in result for result in results), results


if __name__ == "__main__":
    results = Results()
    for case in choose([a_pattern_in_a_variable, a_wildcard_through_links, a_repeated_shell, a_large_dictionary,
                        a_pattern_in_dockerignore, an_archive_of_empty_files, a_repeated_source, a_large_header,
                        the_timeout_covers_planning, a_cancelled_build_ends_its_planner, large_contexts_are_no_fault,
                        a_long_dockerignore_is_no_fault, ignored_paths_are_those_of_the_library,
                        modules_in_the_context_do_not_run, random_inputs]):
        results.run(case)
    sys.exit(results.finish())
