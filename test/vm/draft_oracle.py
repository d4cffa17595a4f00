"""Seeded saves of a guest that writes, frees and rereads its memory, and writes and trims its disk, while the runtime
drafts its snapshot. Like runtime_oracle.py, this needs only a shell on the host."""
import itertools
import pathlib
import shlex

import guest_writes
from cases import expect
from cluster import Mismatch
from guest_dumps import WrongPages
from runtime_oracle import MAPPED, RuntimeOracle, build_mutant

MACHINE = "vk-cocoon/programs/qemu/machine"
# Each mutant has a source file, the text to replace in it, and the replacement.
MUTANTS = {"skips the memory's patch": ("drafts.c", "return draft_update(&drafts->memory, &changes);", "return changes.walk;"),
           "skips the disk's patch": ("drafts.c", "return draft_update(draft, &changes);", "return changes.walk;"),
           "keeps the marks of freed pages": ("tracker.c", "if (is_freed[unit])", "if (false)")}
TRACKED, COMPARED, REREAD = "drafts with tracking", "drafts without tracking", "freed pages reread"
# The guest has these files when its save begins.
PREPARE = ("truncate -s 32M /dev/shm/freed; pages write /dev/shm/freed 0 1 {0}; "
           "truncate -s 2M /trimmed; pages write /trimmed 0 1 {0}; sync")
FREE = "rm /trimmed; sync; reread /dev/shm/freed"
# This writer also runs during the copies, and its direct reads make QEMU write to the guest's memory.
START_WRITER = ("truncate -s 4M /dev/shm/busy /busy; i=0; while [ -e /busy ]; do i=$((i + 1)); pages write /dev/shm/busy $((i % 3)) 3 $i; "
                "dd if=/dev/shm/busy of=/busy bs=64K count=8 oflag=direct conv=notrunc; "
                "dd if=/busy of=/dev/null bs=512K count=1 iflag=direct; usleep 20000; [ ! -e /dev/shm/end ] || rm /busy /dev/shm/end; "
                "done < /dev/null > /dev/null 2>&1 &")
END_WRITER = "if [ -e /busy ]; then touch /dev/shm/end; while [ -e /dev/shm/end ]; do usleep 20000; done; fi"


def build_draft_mutant(name: str, program: pathlib.Path) -> None:
    source, original, replacement = MUTANTS[name]
    build_mutant("COCOON_QEMU", program, f"{MACHINE}/{source}", original, replacement)


class DraftOracle(RuntimeOracle):
    def plan_work(self, frees: bool) -> None:
        """Plans a script to run after each copy of the memory. One that writes a lot makes the runtime copy once
        more."""
        def change() -> str:
            large = f"; truncate -s 12M /dev/shm/more; pages write /dev/shm/more 0 1 {self.random.randrange(99)}"
            return (f"{guest_writes.writes(self.random)}; pages write /dev/shm/a 0 50 {self.random.randrange(1 << 30)}; "
                    f"pages write /disk 0 50 {self.random.randrange(1 << 30)}; sync{large * (self.random.random() < 0.3)}")
        scripts = [change() for _ in range(4)]
        if frees:
            self.shell(self.name, PREPARE.format(self.random.randrange(99)))
            scripts[self.random.randrange(2)] += f"; [ ! -e /trimmed ] || {{ {FREE}; }}"
        self.run(f"cd {self.tools}; : > copies; printf '%s\\n' {shlex.join(scripts)} > work")

    def save_command(self, name: str, tracks: bool, shares: bool) -> str:
        return (f"COCOON_QEMU_TEST=new-base COCOON_QEMU_TRACK_WRITES={str(tracks).lower()} {self.tools}/cocoon "
                f"snapshot save {'--share' * shares} --name {name} {self.name}")

    def save_and_compare(self, tracks: bool, shares: bool) -> None:
        """Saves the snapshot `drafted`, and compares it with a dump of the guest."""
        output = self.run(self.save_command("drafted", tracks, shares))
        copies = int(self.run(f"cd {self.tools}; : > work; wc -l < copies"))
        expect(f"the memory was copied {copies} times", 1 <= copies <= (4 if tracks else 1), True)
        self.compare("drafted")
        self.done[TRACKED if copies > 1 else COMPARED] += 1
        self.done[REREAD] += sum(map(int, output.split()))

    def play_draft(self, tracks: bool) -> None:
        self.plan_work(frees=True)
        if self.swap_out and self.random.random() < 0.4:
            self.swap_out(self.record(self.name))
            self.done["swapped out"] += 1
        if self.random.random() < 0.5:
            self.shell(self.name, START_WRITER)
        self.save_and_compare(tracks, shares=self.random.random() < 0.6)
        sums = self.shell(self.name, f"{END_WRITER}; {guest_writes.SUMS}")
        if self.random.random() < 0.4:
            source, self.name = self.name, f"fork-{next(self.numbers)}"
            self.cocoon(f"vm rm --force {source}")
            self.cocoon(f"vm clone {MAPPED * (self.random.random() < 0.3)} --name {self.name} drafted")
            self.shell(self.name, END_WRITER)
            self.done["forks"] += 1
        self.verify(self.name, sums)
        self.cocoon("snapshot rm drafted")

    def play_drafts(self, rounds: int, untracked_share: float = 0.5) -> None:
        for number in range(rounds):
            try:
                self.play_draft(tracks=int((number + 1) * untracked_share) == int(number * untracked_share))
            except Mismatch as mismatch:
                raise type(mismatch)(f"round {number} of seed {self.seed}: {mismatch}") from mismatch

    def catches_mutant(self, program: pathlib.Path) -> None:
        """The guest must have booted, since only the memory file keeps the marks of freed pages."""
        self.plan_work(frees=True)
        self.run(f"ln -sf {program} {self.tools}/runtime")
        try:
            self.save_and_compare(tracks=True, shares=False)
        except WrongPages as wrong:
            print(f"     the mutant is caught: {str(wrong).partition('wrong pages: ')[2].strip()}")
            return
        raise Mismatch(f"the mutant has survived: {dict(self.done)}")

    def kill_at_each_draft_step(self, tracks: bool) -> None:
        """Kills a save at each of its steps, until its flat files are exact. The guest must not notice a kill, and its
        next save must be correct."""
        killed_before, may_be_stopped = set(), False
        for step in itertools.count(1):
            self.run(f"cd {self.tools}; : > copies; for i in 1 2 3 4; do "
                     f"echo \"pages write /dev/shm/a $i 9 {step}; pages write /disk $i 9 {step}; sync\"; done > work")
            output = self.run(f"KILL_AT_STEP={step} {self.save_command('killed', tracks, shares=False)} 2>&1 || test $? = 137")
            try:
                expect("it was killed", "killed before" in output, True)
                killed_before.add(output.partition("killed before ")[2].split()[0])
                may_be_stopped |= '"cont"' in output  # the stop begins with that command
                if may_be_stopped:
                    self.cocoon(f"vm start {self.name}")
                self.verify(self.name, self.shell(self.name, guest_writes.SUMS))
                self.run(f": > {self.tools}/copies; busybox sed -i 's/ 9 / 7 /g' {self.tools}/work")
                self.save_and_compare(tracks, shares=False)
                self.cocoon("snapshot rm drafted")
                expect("files of snapshots", self.run("ls $COCOON_ROOT_DIR/snapshot/localfile"), "")
            except Mismatch as mismatch:
                raise type(mismatch)(f"step {step}, {output.strip()}: {mismatch}") from mismatch
            self.done["kills of a draft"] += 1
            if "memory-ranges.hashes" in output:
                break
        expect("calls without a kill", {"fdatasync", "pwrite", *["ioctl"] * tracks} - killed_before, set())
