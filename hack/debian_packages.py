"""Takes files from Debian's current packages, with their records and licences. No package script runs, so it needs no root."""
import fcntl
import hashlib
import inspect
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "cocoon-dev"
SUITE = "trixie"
LIBRARIES = "usr/lib/x86_64-linux-gnu"
LOADER = f"{LIBRARIES}/ld-linux-x86-64.so.2"
FRESH_SECONDS = 15 * 60  # the steps of one build share a check for updates
UNUSED_SECONDS = 7 * 24 * 3600
KEEP_CONTROL = ('mkdir "$1/control"; for deb in "$1"/var/cache/apt/archives/*.deb; do '
                'name=${deb##*/}; dpkg-deb --control "$deb" "$1/control/${name%%_*}" || exit; done')


class Selection:
    """Copies from `root`, which has the unpacked packages, to `out`. All other paths are relative to these."""

    def __init__(self, root: pathlib.Path, out: pathlib.Path) -> None:
        self.root, self.out = root.resolve(), out
        self._copies: dict[str, set[str]] = {}  # by package
        self._owners = {line.split("  ", 1)[1]: file.parent.name
                        for file in root.glob("control/*/md5sums") for line in file.read_text().splitlines()}
        self._owners |= {line.lstrip("/"): file.parent.name
                         for file in root.glob("control/*/conffiles") for line in file.read_text().splitlines()}

    def copy(self, source: str, target: str = "") -> None:
        """Follows symbolic links. The target defaults to the same path."""
        real, target = (self.root / source).resolve(), target or source
        self._copies.setdefault(self._owners[str(real.relative_to(self.root))], set()).add(target)
        (self.out / target).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(real, self.out / target)

    def copy_libraries(self, program: str, directory: str = LIBRARIES) -> None:
        """Copies the libraries that Debian's loader finds for a program in `root`, but not the loader."""
        listed = subprocess.check_output([self.root / LOADER, "--library-path", self.root / LIBRARIES, "--list", self.root / program],
                                         env={}, text=True)
        for name in (*re.findall(r"^\t(lib\S+) =>", listed, re.M), "libgcc_s.so.1"):  # glibc loads it when a thread exits
            if not (self.out / directory / name).exists():
                self.copy(f"{LIBRARIES}/{name}", f"{directory}/{name}")

    def write_records(self, directory: str = "") -> None:
        """Describes the packages of all copied files, in the layout of hack/image-records. SOURCES lists their source packages."""
        top, sources = self.out / directory, set()
        for name in ("etc/os-release", "etc/debian_version"):
            self.copy(name, os.path.join(directory, name))
        shutil.copytree(self.root / "usr/share/common-licenses", top / "usr/share/common-licenses")
        (records := top / "var/lib/dpkg/status.d").mkdir(parents=True)
        for package, files in self._copies.items():
            control = (self.root / "control" / package / "control").read_text()
            sources |= _sources(control)
            (records / package).write_text(control.replace("\n", "\nStatus: install ok installed\n", 1))
            (records / f"{package}.md5sums").write_text("".join(
                f"{hashlib.md5((self.out / file).read_bytes(), usedforsecurity=False).hexdigest()}  {file}\n" for file in sorted(files)))
            (top / "usr/share/doc" / package).mkdir(parents=True)
            shutil.copy(self.root / "usr/share/doc" / package / "copyright", top / "usr/share/doc" / package)
        (top / "usr/share/doc/SOURCES").write_text(
            f"# These files are from Debian {SUITE}, unchanged. `apt-get source NAME=VERSION` downloads their sources.\n"
            + "".join(f"{source}\n" for source in sorted(sources)))


def _sources(control: str) -> set[str]:
    """NAME=VERSION of a package's source, and of the sources that were compiled into it."""
    fields = dict(re.findall(r"^([\w-]+): (.*)$", control, re.M))
    name, _, version = fields.get("Source", fields["Package"]).partition(" ")
    others = re.findall(r"([^\s,]+) \(= (\S+)\)", f"{fields.get('Built-Using', '')},{fields.get('Static-Built-Using', '')}")
    return {"=".join(source) for source in [(name, version.strip("()") or fields["Version"]), *others]}


def write_id(folder: pathlib.Path) -> None:
    """Writes the digest of the folder's files to its file `id`."""
    digest = hashlib.sha256()
    for file in sorted(path for path in folder.rglob("*") if path.is_file() and path != folder / "id"):
        digest.update(bytes(file.relative_to(folder)) + hashlib.sha256(file.read_bytes()).digest())
    (folder / "id").write_text(digest.hexdigest() + "\n")


def _mmdebstrap(packages: Sequence[str], target: str, *options: str) -> subprocess.CompletedProcess[str]:
    """Its default mirrors include the suite's updates and security updates."""
    return subprocess.run(["mmdebstrap", "--mode=chrootless", "--skip=check/chrootless", "--variant=extract", "--arch=amd64",
                           f"--include=base-files,{','.join(packages)}", *options, SUITE, target],
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def _digest(*parts: object) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:12]


def _build(folder: pathlib.Path, packages: Sequence[str], select: Callable[[Selection], None]) -> None:
    print(f"downloading Debian's packages into {folder}", file=sys.stderr, flush=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as work:
        done = _mmdebstrap(packages, f"{work}/root", f"--extract-hook={KEEP_CONTROL}")
        if done.returncode:
            sys.exit(f"download Debian's packages:\n{done.stdout[-2000:]}")
        select(Selection(pathlib.Path(work, "root"), pathlib.Path(work, "out")))
        pathlib.Path(work, "out").rename(folder)


def cached(name: str, packages: Sequence[str], select: Callable[[Selection], None]) -> pathlib.Path:
    """The folder that `select` has filled. It is built again when Debian has updated a package, or the file of `select` has changed.
    If Debian cannot be reached, this warns and returns the last folder."""
    recipe = _digest(packages, *(pathlib.Path(file).read_bytes() for file in (__file__, inspect.getfile(select))))
    (home := CACHE / name).mkdir(parents=True, exist_ok=True)
    last = home / recipe  # a link to the folder, whose time is that of the last check
    with open(f"{home}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if last.exists() and 0 <= time.time() - last.stat().st_mtime < FRESH_SECONDS:
            return last.resolve()
        plan = _mmdebstrap(packages, os.devnull, "--dry-run", "--verbose", *['--aptopt=Acquire::Retries "0"'] * last.exists())
        versions = sorted(re.findall(r"^Inst (\S+) \((\S+)", plan.stdout, re.M))
        if plan.returncode or not versions:
            if not last.exists():
                sys.exit(f"read Debian's package lists:\n{plan.stdout[-2000:]}")
            print(f"warning: cannot read Debian's package lists, so {name} lacks the security updates since "
                  f"{time.ctime(last.stat().st_mtime)}", file=sys.stderr)
            return last.resolve()
        if f"{SUITE}-security" not in plan.stdout:
            print(f"warning: {name} lacks the security updates of {SUITE}; upgrade mmdebstrap and distro-info-data", file=sys.stderr)
        if not (folder := home / f"{recipe}-{_digest(versions)}").exists():
            _build(folder, packages, select)
        folder.touch()
        last.unlink(missing_ok=True)
        last.symlink_to(folder.name)
        for other in home.glob("*-*"):
            if time.time() - other.stat().st_mtime > UNUSED_SECONDS:
                shutil.rmtree(other)
        return folder
