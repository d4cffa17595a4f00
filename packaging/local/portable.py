"""Copies of the Debian 13 root's programs for the user's shell. They bring their loader and libraries, so they run on the
machine itself, on the user's files, and without sudo."""
import pathlib
import re
import shutil

from .commands import run

LIBRARIES = pathlib.Path("/usr/lib/x86_64-linux-gnu")
# The libraries that a user's compiled modules expect. The machine's own versions would not match the copied libc.
FOR_WHEELS = ("libpthread.so.0", "libdl.so.2", "librt.so.1", "libutil.so.1", "libresolv.so.2", "libstdc++.so.6")
# Python finds its virtual environment through the name by which it was called.
WRAPPER = """#!/bin/sh
exec {folder}/lib/ld-linux-x86-64.so.2 --library-path {folder}/lib --argv0 "$0" {folder}/libexec/{name} {flags}"$@"
"""


def _copy_libraries(folder: pathlib.Path, *files: pathlib.Path) -> None:
    (folder / "lib").mkdir(parents=True, exist_ok=True)
    for path in set(re.findall(r"(/\S+) \(0x", run("ldd", *files))):
        shutil.copy(path, folder / "lib")


def program(folder: pathlib.Path, source: pathlib.Path, wrapper: pathlib.Path, flags: str = "") -> None:
    _copy_libraries(folder, source)
    for parent in (folder / "libexec", wrapper.parent):
        parent.mkdir(exist_ok=True)
    shutil.copy(source, folder / "libexec")
    wrapper.write_text(WRAPPER.format(folder=folder, name=source.name, flags=flags and f"{flags} "))
    wrapper.chmod(0o755)


def python(folder: pathlib.Path, source: pathlib.Path) -> pathlib.Path:
    """Returns the copy, whose prefix is `folder`."""
    modules = pathlib.Path(run(source, "-I", "-c", "import sysconfig; print(sysconfig.get_path('stdlib'))"))
    copy = folder / "bin" / source.name
    program(folder, source, copy)
    (folder / "bin/python3").symlink_to(source.name)
    shutil.copytree(modules, folder / "lib" / modules.name, ignore=shutil.ignore_patterns("config-*", "site-packages"),
                    ignore_dangling_symlinks=True)
    for name in FOR_WHEELS:
        shutil.copy(LIBRARIES / name, folder / "lib")
    _copy_libraries(folder, *modules.glob("lib-dynload/*.so"), *(LIBRARIES / name for name in FOR_WHEELS))
    return copy
