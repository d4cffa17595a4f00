"""Where systemd runs, the guests outlive the user's login and are saved at a shutdown.

Each `make up` and `make down` runs in a system scope, in which the servers that it starts remain. One service has no
process, only a stop command. systemd stops the scopes after that service, so the command finds all servers running."""
import pathlib
import re
import secrets

from . import resident, root
from .commands import Failure, run, say
from .data import Data, read, write

UNIT = pathlib.Path("/run/systemd/system/cocoon-local.service")
TEMPLATE = """[Unit]
Description=Cocoon's guests in {root}
RequiresMountsFor={mounts}
# Units stop in the reverse order, and the firewalls flush rules when they stop.
After=network.target nftables.service netfilter-persistent.service ufw.service firewalld.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop={command} stop --parts={{}} --data={root}
# systemd forces a reboot after 30 minutes.
TimeoutStopSec=25min
KillMode=process
TasksMax=infinity
"""


def _mounts(data: Data) -> str:
    return f"{data.root} {root.HOME}" if root.is_inside() else str(data.root)


def new_scope(data: Data, as_root: list[str]) -> list[str]:
    """The words that run a command as root, in a new scope if that is possible."""
    def words() -> list[str]:
        # Without Delegate, systemd stops the whole scope when the kernel kills one process for lack of memory.
        properties = (f"Before={UNIT.name}", f"RequiresMountsFor={_mounts(data)}", "TasksMax=infinity", "Delegate=yes")
        return [*as_root, "systemd-run", "--scope", "--quiet", "--collect", "--description=Cocoon's servers",
                f"--unit={UNIT.stem}-{secrets.token_hex(4)}", *(f"--property={text}" for text in properties),
                *root.way_back()]
    if not UNIT.parent.is_dir():
        return as_root
    try:
        run(*words(), "true")
    except Failure as failure:
        say(f"warning: systemd does not protect the guests, so run make down before you log out or reboot: {failure}")
        return as_root
    return words()


def is_in_scope(pid: str = "self") -> bool:
    return bool(re.search(rf"/{UNIT.stem}-\w+\.scope(/|$)", read(pathlib.Path("/proc", pid, "cgroup")), re.M))


def is_installed(data: Data) -> bool:
    return f" --data={data.root}\n" in read(UNIT)


def install(data: Data) -> None:
    if is_in_scope():
        command = " ".join([*root.way_in(data), *resident.command("local")])
        write(UNIT, TEMPLATE.format(root=data.root, mounts=_mounts(data), command=command), 0o644)
        run("systemctl", "daemon-reload")
        run("systemctl", "start", "--no-block", UNIT.name)  # a stop command may be waiting for our lock


def remove(data: Data) -> None:
    """The file goes first: without it, the stop command ends and does not wait for our lock."""
    if is_installed(data):
        is_active = run("systemctl", "show", "--value", "--property=ActiveState", UNIT.name) == "active"
        UNIT.unlink()
        if is_active:
            run("systemctl", "stop", UNIT.name)
        run("systemctl", "daemon-reload")
