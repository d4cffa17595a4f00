"""The guests of one run, the space that their host has for them, and the checks of both.

Each step ends with these checks, of the guests that it has used:
- Every page of every file is right, read past the guest's page cache. So are the guest's memory and boot id, unless it was
  rebooted, and a counter that only a rollback may set back.
- Each reboot is `synced`, and the set reports no loss but the one that the step has caused.
- No guest's kernel has logged an I/O error.
- Within 30 seconds, the host's free space covers the whole memory of all running guests.

Every `make down` must succeed. A pause, fork or checkpoint may be refused, unless the host could spare two copies of its
largest guest and 512 MiB. A guest must resume with the space that its pause left, and no file may outlast the guests. If the
host stops a guest or refuses a download, the test frees some space. A failure prints the seed, the steps and the consoles,
and copies the servers' logs to `build/release/endurance-logs/`."""
import concurrent.futures
import functools
import itertools
import random
import time

from cluster import Mismatch, StateLost, wait
from installation import COCOON, PATIENCE, PODS, SETS, Installation, refusal_of

# Free space beyond the memory of all guests. The documented reserve has this much for the host's servers.
SERVERS_MIB = 1024
JUST_ENOUGH_MIB, AMPLE_MIB = SERVERS_MIB + 48, SERVERS_MIB + 4096
RELIEF_MIB = GUEST_DISK_MIB = 512
SETTLE_SECONDS = 30  # for the host to remove an operation's temporary files


class Laboratory:
    def __init__(self, seed, is_short):
        self.is_short, self.host = is_short, Installation()
        self.guests, self.snapshot = [], None  # the latter: its name, and the Guest that it has
        self.numbers, self.marks = itertools.count(1), itertools.count(seed * 10**6 + 1)
        self.random, self.notes = random.Random(seed), []  # both of the present step
        self.touched = set()  # the names of the guests that the present step has used
        pool = self.host.call("PATCH", f"{COCOON}/cocoonpools/python", {"spec": {"replicas": 0}})
        self.image = pool["spec"]["template"]["spec"]["agent"]["image"]
        wait("the pool is empty", PATIENCE, lambda: not self.host.items(PODS), 0.3)

    def running(self):
        return [guest for guest in self.guests if guest.is_running]

    # --- space ---

    def set_level(self, mib):
        """The test itself never takes the space that the guests need, except in crowd()."""
        self.host.leave_free(sum(guest.memory_mib for guest in self.guests) + mib)

    def relieve(self, cause):
        """As an administrator would."""
        self.expect_space_for_shutdown()
        self.notes.append(f"space is freed for {cause}, with {self.host.free_mib()} MiB left")
        self.host.leave_free(max(self.host.free_mib(), sum(guest.memory_mib for guest in self.guests) + SERVERS_MIB) + RELIEF_MIB)

    def note_refusal(self, message):
        """No operation needs more than a copy of its guest on the host, and another in the registry."""
        largest = max(guest.memory_mib for guest in self.guests) + GUEST_DISK_MIB
        spare = self.host.free_mib() - sum(guest.memory_mib for guest in self.guests) - SERVERS_MIB
        if spare > 2 * largest + RELIEF_MIB:
            raise Mismatch(f"it is refused with {spare} MiB to spare: {message}")
        self.notes.append(f"refused: {message}")

    def expect_space_for_shutdown(self):
        """Each guest may fill and rewrite its memory before the shutdown, and nothing stops it from doing so."""
        needed = sum(guest.memory_mib for guest in self.running())

        def is_enough():
            if (free := self.host.free_mib()) < needed:
                raise Mismatch(f"the running guests have {needed} MiB of memory, and {free} MiB are free")
            return True
        try:
            wait("a shutdown would save every guest", SETTLE_SECONDS, is_enough, 0.3)
        except Mismatch as failure:
            raise StateLost(str(failure)) from None

    def await_outcome(self, what, path, is_done, insists=False):
        """Returns the refusal for lack of space, or else an empty string. With `insists`, it frees space after a refusal."""
        relieved, refusal = time.monotonic(), ""

        def has_ended():
            nonlocal relieved, refusal
            found = self.host.call("GET", path)
            if is_done(found):
                refusal = ""
                return True
            if (refusal := refusal_of(found)) and not insists:
                return True
            if time.monotonic() > relieved + 10 and (refusal or self.host.stopped_for_space()):
                self.relieve(what)
                relieved = time.monotonic()
            raise Mismatch(found.get("status"))
        wait(what, PATIENCE, has_ended, 0.3)
        if refusal:
            self.note_refusal(refusal)
        return refusal

    def await_phase(self, guest, phase, causes=(), **options):
        """causes: of the new losses that the set may report."""
        self.touched.add(guest.name)

        def is_reached(found):
            status = found.get("status", {})
            for loss in status.get("stateLosses") or []:
                if loss not in guest.losses and loss["cause"] not in causes:
                    raise StateLost(f"{guest.name} reports {loss}")
            guest.losses = tuple(status.get("stateLosses") or ())
            return status.get("observedGeneration") == found["metadata"]["generation"] and status.get("phase") == phase
        return self.await_outcome(f"{guest.name} is {phase}", f"{SETS}/{guest.name}", is_reached, **options)

    # --- calls in guests ---

    def in_guests(self, calls):
        """Side by side. A call is repeated while its guest cannot be reached, and gets space if the host has stopped its guest."""
        def repeat(call):
            wait("the guest responds", PATIENCE, lambda: call() or True, 1)
        pool = concurrent.futures.ThreadPoolExecutor(max(len(calls), 1))
        pending, relieved = [pool.submit(repeat, call) for call in calls], 0
        while pending:
            done, pending = concurrent.futures.wait(pending, 0.5, concurrent.futures.FIRST_EXCEPTION)
            for future in done:
                future.result()
            if pending and time.monotonic() > relieved + 5 and (stopped := self.host.stopped_for_space()):
                self.relieve(" and ".join(stopped))
                relieved = time.monotonic()

    def start_work(self, work):
        """work: pairs of a guest and its words, which may be none. A guest first ends its earlier work."""
        self.touched.update(guest.name for guest, words in work if words)
        self.notes += [f"{guest.name}: {' '.join(map(str, words))}" for guest, words in work if words]
        self.in_guests([functools.partial(guest.start, next(self.marks), words) for guest, words in work])

    def check(self):
        """A long run checks only the guests that the step has used. Damage to another lasts until that one is checked."""
        self.expect_space_for_shutdown()
        self.in_guests([functools.partial(guest.check, next(self.marks)) for guest in self.running()
                        if self.is_short or guest.name in self.touched])
        self.expect_space_for_shutdown()
