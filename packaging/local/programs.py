"""The installation's own copy of its programs and of the client, which `make clean` does not touch."""
import filecmp
import os
import pathlib
import shutil
import tomllib

from . import build, portable
from .commands import REPO, run
from .data import Data


def _copy(source: str, target: pathlib.Path) -> None:
    """An unchanged program keeps its time, so its server is not restarted."""
    if not target.exists() or not filecmp.cmp(source, target, shallow=False):
        run("install", "-m", "644" if target.suffix else "755", source, f"{target}.new")
        run("sync", f"{target}.new")
        os.replace(f"{target}.new", target)


def _install_commands(folder: pathlib.Path) -> None:
    """The package's scripts that are commands of `kubectl cocoon`, as pip would write them."""
    for name, target in tomllib.loads((REPO / "python/pyproject.toml").read_text())["project"]["scripts"].items():
        if name.startswith("kubectl-"):
            module, _, function = target.partition(":")
            (folder / name).write_text(f"#!{folder}/python3\nfrom {module} import {function}\nraise SystemExit({function}())\n")
            (folder / name).chmod(0o755)


def _install_client(data: Data, python: str) -> None:
    """A virtual environment with the packages of that Python. Its bin/ is what the user's PATH gets."""
    shutil.rmtree(data.client, ignore_errors=True)
    base, copies = pathlib.Path(python).resolve(), data.client / "base"
    if data.state.in_root:
        base = portable.python(copies, base)
    run(base, "-m", "venv", "--without-pip", "--system-site-packages", data.client)
    packages = next(data.client.glob("lib/*/site-packages"))
    run("cp", "-rT", "--no-preserve=mode", pathlib.Path(python).parents[1] / packages.relative_to(data.client), packages)
    run("cp", "-r", "--no-preserve=mode", REPO / "python/cocoon_sandbox", packages)
    _install_commands(data.client / "bin")
    run("install", REPO / "packaging/completions/kubectl_complete-cocoon", data.client / "bin")
    (data.client / "bin/kubectl").symlink_to(data.bin / "kubectl")
    if data.state.in_root:
        portable.program(copies, data.bin / "kubectl-cocoon", data.client / "bin/kubectl-cocoon")
        # The plugin uses this copy on a machine that has no skopeo, and therefore no policy.json either.
        policy = shutil.copy("/etc/containers/policy.json", copies)
        portable.program(copies, pathlib.Path("/usr/bin/skopeo"), data.spare_tools / "skopeo", f"--policy={policy}")
    else:
        (data.client / "bin/kubectl-cocoon").symlink_to(data.bin / "kubectl-cocoon")


def install(data: Data, parts: build.Parts) -> None:
    for name in (*build.KUBERNETES, *build.DEBIAN, "helm"):
        if name in parts and not (data.bin / name).exists():
            _copy(parts[name], data.bin / name)
    if "python" not in parts:
        return
    data.state.sources = ""  # an interrupted copy matches no checkout
    data.save()
    for name, target in ({name: data.bin / name for name in build.OURS} | {"boot-layer": data.boot_layer}).items():
        if name in parts:
            _copy(parts[name], target)
    _install_client(data, parts["python"])
    run("sync", "--file-system", data.root)
    data.state.sources = parts["sources"]
    data.save()
