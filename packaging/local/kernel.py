"""Loads what the kernel does not load on demand, and asks the node agent's probe what the kernel lacks. The caller is root."""
import pathlib
import subprocess

from .commands import Failure, succeeds

BRIDGE_SWITCHES = pathlib.Path("/proc/sys/net/bridge")
# Without egress credentials an installation is still useful, and its Node reports that.
USES = ("guests", "firewall", "domains", "masquerading")


def load_bridge_filter() -> None:
    if not BRIDGE_SWITCHES.exists() and succeeds("modprobe", "br_netfilter"):
        # The module's default is to filter every bridge of the machine. The node agent turns that on for ours.
        for switch in BRIDGE_SWITCHES.glob("bridge-nf-call-*"):
            switch.write_text("0")


def require(agent: str) -> None:
    """agent: the path of vk-cocoon."""
    load_bridge_filter()
    done = subprocess.run([agent, "--check-kernel", *USES], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode:
        cause = done.stderr.strip().removeprefix("vk-cocoon: ") or f"{agent} exited with {done.returncode}"
        raise Failure(f"check the kernel: {cause}. On WSL2, use a VM, or a kernel built with these options")
