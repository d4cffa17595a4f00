"""The report for an issue. It has only the facts that are named here and in the stages: no command's output, no variable,
and no name, address or path of the machine or its user."""
import os
import pathlib
import platform
import re
import time
import traceback

from installation import on_machine

# The rows of the README's table come first. Each row has the keys of its figures.
TIMES = {"from `claim()` on a warm pool to the first output": ["claim"], "a further command": ["command"],
         "the first pause of a guest that holds 2,000 MiB": ["first_pause"], "its resume from the registry": ["download"],
         "its next pause, without changes; its resume on the same host": ["later_pause", "resume"],
         "its first local fork; a later one": ["first_fork", "later_fork"], "the node agent's peak memory for it": ["peak"]}


def field(file, pattern):
    try:
        return re.findall(pattern, pathlib.Path(file).read_text(), re.M)[0]
    except (OSError, IndexError):
        return "unknown"


def machine_facts():
    flags = field("/proc/cpuinfo", r"^flags\s*: (.*)").split()
    return {"Cocoon": on_machine("hack/version").strip(),
            "system": on_machine("sh", "-c", '. /etc/os-release; echo "$PRETTY_NAME"').strip(), "kernel": platform.release(),
            "processors": f"{len(os.sched_getaffinity(0))} of " + field("/proc/cpuinfo", r"^model name\s*: (.*)"),
            "their flags": " ".join(flag for flag in ("vmx", "svm", "hypervisor", "sha_ni") if flag in flags),
            "memory": f"{os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGE_SIZE') / 2**30:.1f} GiB",
            "free disk": on_machine("df", "-BG", "--output=avail", "/var/lib").split()[-1].replace("G", " GiB"),
            "transparent huge pages": field("/sys/kernel/mm/transparent_hugepage/enabled", r"\[(\w+)\]"),
            "present": ", ".join(name for name, path in (
                ("/dev/kvm", "/dev/kvm"), ("systemd", "/run/systemd/system"), ("cgroup v2", "/sys/fs/cgroup/cgroup.controllers"),
                ("AppArmor", "/sys/kernel/security/apparmor"), ("SELinux", "/sys/fs/selinux/enforce"),
                ("Docker", "/sys/class/net/docker0")) if os.path.exists(path))}


def figure(key, value):
    if value is None:
        return "not measured"
    if key == "peak":
        return f"{value:.0f} MiB"
    return f"{value * 1000:.0f} ms" if value < 0.5 else f"{value:.1f} s"


def table(heading, rows):
    return "".join(f"| {' | '.join(row)} |\n" for row in (heading, ["---"] * len(heading), *rows))


class Report:
    def __init__(self):
        self.facts, self.stages, self.times = machine_facts(), [], {}

    def record(self, stage, here):
        """Runs the stage. After a failure it records only the lines in the stages' source, since a message may contain
        private data."""
        begun, result = time.monotonic(), "passed"
        try:
            stage(here)
        except Exception as error:
            frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == stage.__code__.co_filename]
            result = "**failed** in " + ", ".join(f"{frame.name}:{frame.lineno}" for frame in frames)
            raise
        finally:
            self.stages.append([f"{stage.__name__}: {stage.__doc__}", result, f"{time.monotonic() - begun:.0f} s"])

    def text(self):
        parts = [table(["machine", ""], self.facts.items()), table(["stage", "result", "time"], self.stages)]
        if self.times:
            guests = "emulated VMs" if self.facts["runtime"] == "qemu-tcg" else "KVM"
            parts.append(table([f"measured with {guests} and a local registry", ""], [
                (row, "; ".join(figure(key, self.times.get(key)) for key in keys)) for row, keys in TIMES.items()]))
        return "\n".join(["## Cocoon's hardware test\n", *parts])
