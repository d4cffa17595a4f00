"""cocoon-qemu and its bundles, laid out as the chart installs them on a host."""
import fcntl
import os
import pathlib
import shutil
import subprocess

from cluster import REPO


def debian():
    """The bundle of the host image. The first call needs the network, so it must precede enter_namespace()."""
    if "TEST_QEMU_BUNDLE" not in os.environ:
        os.environ["TEST_QEMU_BUNDLE"] = subprocess.check_output([REPO / "hack/qemu-bundle"], text=True).strip()
    return pathlib.Path(os.environ["TEST_QEMU_BUNDLE"])


def install(home, build, bundle, name="first"):
    """Makes a copy of the bundle the current one, and returns the path of the program."""
    program, static = home / "tools/bin/cocoon", build / "cocoon-qemu-static"
    shutil.rmtree(home / "tools", ignore_errors=True)
    program.parent.mkdir(parents=True)
    shutil.copy(static if static.exists() else build / "cocoon-qemu", program)
    shutil.copytree(bundle, home / "qemu" / name)
    (home / "qemu/current").unlink(missing_ok=True)
    (home / "qemu/current").symlink_to(name)
    return program


def install_beside(home, program):
    """Returns the path of a copy of another cocoon-qemu, which uses the same bundle."""
    folder = home / "tools.other/bin"
    folder.mkdir(parents=True)
    return shutil.copy(program, folder / "cocoon")


def in_use(home):
    """The names of the bundles that the installer would have to keep."""
    names = []
    for name in sorted(set(os.listdir(home / "qemu")) - {"current"}):
        with open(home / "qemu" / name / "id") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                names.append(name)
    return names
