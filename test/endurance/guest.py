"""A guest that runs churn.c, and what it must still know."""
import dataclasses
import pathlib
import subprocess

from cluster import Mismatch, StateLost
from installation import run
from oci_layout import entry, tar_of, write_layout

DISK_LEVELS, MEMORY_LEVELS = (50, 90, 97, 99, 99, 99), (30, 99, 99)


def write_image(folder):
    program = folder / "churn"
    source = pathlib.Path(__file__).with_name("churn.c")
    subprocess.run(["gcc", "-D_GNU_SOURCE", "-O2", "-fno-tree-vectorize", "-static", "-s", "-o", program, source], check=True)
    return write_layout(folder / "image", [tar_of([entry("bin/"), entry("bin/churn", program.read_bytes(), mode=0o755)])])


def choose_work(chooser, is_light, light_levels=(5, 20)):
    """The arguments of `churn start`. Light work fills to a percentage in that range."""
    def fill(area, levels):
        level = chooser.randrange(*light_levels) if is_light else chooser.choice(levels)
        small = [area, "small", chooser.randrange(level + 1)] if chooser.random() < 0.5 else []
        return [*small, area, chooser.choice(["small", "large"]), level, area, "large", level]

    def change(area):
        return [area, chooser.choice(["delete", "delete", "rewrite"]), chooser.choice([10, 50, 50, 100])]

    words = []
    for _ in range(chooser.choice([0, 1, 1, 2, 4])):
        words += change("disk") + fill("disk", DISK_LEVELS)
    if not words or chooser.random() < 0.5:
        words += change("memory") + fill("memory", MEMORY_LEVELS)
    if chooser.random() < 0.15:
        words += [chooser.choice(["disk", "memory"]), "delete", chooser.choice([50, 100])]
    return words


@dataclasses.dataclass
class Guest:
    """A copy of this object describes a fork or a checkpoint."""
    name: str  # of its set
    memory_mib: int
    boot_id: str = ""
    mark: int = 0  # of the last call, which only grows
    former_boot_id: str = ""  # which it must not have, since it was rebooted
    program: str = "/bin/churn"
    is_heavy: bool = False  # it fills its disk and memory
    losses: tuple = ()  # the entries of status.stateLosses that the test has caused
    files: str = ""  # their size at the last check
    left_by_pause_mib: int | None = None  # the host's free space; None unless it is paused

    @property
    def is_running(self):
        return self.left_by_pause_mib is None

    def _call(self, verb, mark, words=()):
        """Raises Mismatch if the guest cannot be reached, after which the call may be repeated."""
        try:
            output = run("kubectl", "exec", f"{self.name}-0", "--", self.program, verb, str(mark), *map(str, words))
        except Mismatch as failure:
            raise StateLost(str(failure)) if "churn: " in str(failure) else failure from None
        boot_id, last, *rest = output.split()
        if boot_id != (self.boot_id or boot_id):
            raise StateLost(f"{self.name} has the boot id {boot_id} instead of {self.boot_id}")
        if boot_id == self.former_boot_id:
            raise StateLost(f"{self.name} has not been rebooted")
        if int(last) not in (self.mark, mark):
            raise StateLost(f"the counter of {self.name} is {last} instead of {self.mark}")
        self.boot_id, self.mark = boot_id, mark
        return rest

    def note_reboot(self):
        self.former_boot_id, self.boot_id = self.boot_id, ""

    def return_to(self, saved):
        self.mark, self.boot_id, self.former_boot_id = saved.mark, saved.boot_id, saved.former_boot_id

    def start(self, mark, work):
        self._call("start", mark, work)

    def check(self, mark):
        self.files = "+".join(self._call("check", mark))
