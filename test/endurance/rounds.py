"""usage: rounds.py SEED MINUTES|short [STEP,...]

The steps of the endurance test. run.py starts this on its machine, in the tested checkout, with the variables of `make env`.
Each step may change the host's free space, starts work in some guests, does one operation meanwhile, and checks the guests
that it has used. One guest fills its disk and memory, which makes its steps slow, so the others get most steps."""
import collections
import itertools
import os
import pathlib
import random
import sys
import time
import traceback

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import changes  # noqa: E402
import operations  # noqa: E402
from cluster import Mismatch  # noqa: E402
from guest import choose_work  # noqa: E402
from laboratory import AMPLE_MIB, JUST_ENOUGH_MIB, SERVERS_MIB, Laboratory  # noqa: E402

LEVELS_MIB = (JUST_ENOUGH_MIB, JUST_ENOUGH_MIB, SERVERS_MIB + 300, SERVERS_MIB + 1000, SERVERS_MIB + 2000, AMPLE_MIB, AMPLE_MIB)
MEMORIES_MIB = ([512, 512], [512, 512, 512], [512, 1536])
ROUND = ("work pause pause pause_for_long pull pull fork fork checkpoint roll_back roll_back restart replace crowd "
         "reboot reboot resize refused_edit refused_edit undo undo callers callers").split()
HEAVY_SHARE = 0.15  # of the steps
LIGHT_LEVELS = (2, 8)  # percent
SHORT_ROUND = "fork pause checkpoint pull roll_back".split()


class Rounds:
    def __init__(self, seed, is_short):
        self.seed, self.lab, self.steps = seed, Laboratory(seed, is_short), []

    def step(self, title, act, *arguments):
        lab, begun = self.lab, time.monotonic()
        lab.notes, lab.touched = [], set()
        self.steps.append((f"seed {self.seed}, step {len(self.steps)}: {title}", lab.notes))
        lab.random = random.Random(f"{self.seed} {len(self.steps)}")  # a refusal must not shift the later steps
        act(*arguments)
        lab.check()
        files = ", ".join(guest.files if guest.is_running else "paused" for guest in lab.guests)
        refused = " (refused)" if any(note.startswith("refused") for note in lab.notes) else ""
        print(f"ok   {self.steps[-1][0]}{refused}; {lab.host.free_mib()} MiB free, files on disk+in memory {files} "
              f"({time.monotonic() - begun:.0f} s)")

    def boot(self, memories_mib):
        for number, memory_mib in enumerate(memories_mib):
            operations.boot(self.lab, memory_mib, is_heavy=number == 0 and not self.lab.is_short)

    def choose_guest(self, operation):
        lab = self.lab
        is_heavy = not lab.is_short and (operation in ("work", "crowd") or lab.random.random() < HEAVY_SHARE)
        return lab.random.choice([guest for guest in lab.running() if guest.is_heavy == is_heavy] or lab.running())

    def choose_work(self, guest):
        if self.lab.is_short:
            return choose_work(self.lab.random, True)
        return choose_work(self.lab.random, not guest.is_heavy, LIGHT_LEVELS)

    def operate(self, operation, level_mib=None):
        lab = self.lab
        if level_mib:
            lab.set_level(level_mib)
        elif not lab.is_short and lab.random.random() < 0.6:
            lab.set_level(lab.random.choice(LEVELS_MIB))
        paused = [guest for guest in lab.guests if not guest.is_running]
        guest = self.choose_guest(operation)
        lab.touched.add(guest.name)
        lab.notes.append(f"on {guest.name}, with {lab.host.free_mib()} MiB free")
        share = 1 if operation == "work" else 0.3
        lab.start_work([(other, self.choose_work(other)) for other in lab.running()
                        if lab.random.random() < (0.8 if other is guest else 0 if other.is_heavy else share)])
        (getattr(operations, operation, None) or getattr(changes, operation))(lab, guest)
        for other in paused:
            operations.resume(lab, other, must_fit=False)

    def play_short(self):
        self.step("boot", self.boot, [512])
        for operation in SHORT_ROUND:
            self.step(operation, self.operate, operation)
        self.step("restart", self.operate, "restart", JUST_ENOUGH_MIB)

    def play(self, minutes, only):
        chooser, end = random.Random(self.seed), time.monotonic() + 60 * minutes
        self.step("boot", self.boot, chooser.choice(MEMORIES_MIB))
        for operation in only or itertools.chain.from_iterable(chooser.sample(ROUND, len(ROUND)) for _ in itertools.count()):
            if time.monotonic() > end:
                break
            self.step(operation, self.operate, operation)
        self.step("restart", self.operate, "restart", JUST_ENOUGH_MIB)
        self.step("delete_all", operations.delete_all, self.lab)

    def count(self):
        counts = collections.Counter(title.rpartition(" ")[2] for title, _ in self.steps)
        print(f"seed {self.seed}: {len(self.steps)} steps: {', '.join(f'{count} {name}' for name, count in counts.most_common())}")

    def report(self, error):
        print(f"FAIL {self.steps[-1][0]}: {error if isinstance(error, Mismatch) else traceback.format_exc()}\nThe steps so far:")
        for title, notes in self.steps:
            print("\n    ".join([f"  {title}", *notes]))
        print(self.lab.host.describe())


def main():
    seed, length = int(sys.argv[1]), sys.argv[2]
    rounds = Rounds(seed, length == "short")
    try:
        if length == "short":
            rounds.play_short()
        else:
            rounds.play(float(length), "".join(sys.argv[3:]).replace(",", " ").split())
        rounds.count()
    except Exception as error:
        try:
            rounds.report(error)
        finally:
            os._exit(1)  # a thread may still wait for its guest


main()
