"""The user's promise: a guest never returns less than it has returned before, and keeps its boot id.

Every reading of a guest goes through one GuestWatch. While it runs, it also asks each guest all the time over the guest's
own network, as a client would that does not care what phase the set is in."""
import contextlib
import dataclasses
import socket
import threading
import time

from cluster import StateLost


@dataclasses.dataclass
class Resume:
    """The last reading before a guest was started again and the first one after."""
    before: int
    after: int
    silent_seconds: float


@dataclasses.dataclass
class History:
    lock: threading.Lock = dataclasses.field(default_factory=threading.Lock)  # readings of a guest are in order
    highest: int = 0
    boot_id: str = ""
    started_at: str = ""
    read_at: float = 0.0
    readings: int = 0
    resume: Resume | None = None


def ask(address, seconds):
    """(counter, boot id) from the guest's web server."""
    with socket.create_connection((address, 8080), timeout=seconds) as connection, connection.makefile("rb") as response:
        connection.sendall(b"GET /state HTTP/1.0\r\n\r\n")
        counter, boot_id = response.read().decode().partition("\r\n\r\n")[2].split()
    if len(boot_id) != 16:
        raise ValueError("the response was cut off")
    return int(counter), boot_id


class GuestWatch:
    def __init__(self, cluster, interval=0.04, timeout=0.25, prefix=""):
        """Follows the VMs whose names have the prefix; interval and timeout of a reading are in seconds."""
        self.cluster, self.interval, self.timeout, self.prefix = cluster, interval, timeout, prefix
        self.ignored, self.going_back = set(), set()
        self.guests = {}  # VM name -> History
        self.losses = []
        self.places = {}  # VM name -> (node, record, address) of the VMs that are recorded as running

    def history(self, name):
        return self.guests.setdefault(name, History())

    def note(self, name, record, counter, boot_id):
        guest, now = self.history(name), time.monotonic()
        if name in self.ignored:
            guest.boot_id, guest.highest = "", 0
        if guest.boot_id and boot_id != guest.boot_id:
            self.losses.append(f"guest {name} was cold-booted: boot id {boot_id} after {guest.boot_id},"
                               f" counter {counter} after {guest.highest}")
        elif counter < guest.highest and name not in self.going_back:
            self.losses.append(f"guest {name} went back: counter {counter} after {guest.highest}")
        if guest.boot_id and record["started_at"] != guest.started_at:
            guest.resume = Resume(guest.highest, counter, now - guest.read_at)
        guest.highest, guest.boot_id, guest.started_at, guest.read_at = counter, boot_id, record["started_at"], now
        guest.readings += 1

    def check(self):
        if self.losses:
            raise StateLost("; ".join(self.losses))

    def read(self, node, record):
        """The counter of a running guest, through `vm exec`."""
        name = record["config"]["name"]
        with self.history(name).lock:
            counter = node.counter(record["id"])
            self.note(name, record, counter, node.boot_id(record["id"]))
        self.check()
        return counter

    def forget(self, name):
        """For a guest that has ended for a reason that the promise allows: the next one of its name is another."""
        guest = self.history(name)
        with guest.lock:
            guest.highest, guest.boot_id, guest.resume = 0, "", None

    def ignore(self, name):
        """For a guest that the test has asked to be replaced."""
        self.ignored.add(name)

    @contextlib.contextmanager
    def may_go_back(self, *names):
        """For a rollback or a failover: the counters may fall meanwhile, and the boot ids must stay. The caller reads each
        guest once it has resumed."""
        self.going_back.update(names)
        yield
        self.going_back.difference_update(names)

    def find_places(self):
        places = {}
        for node in list(self.cluster.nodes):
            leases = {lease["mac"]: lease["ip"] for lease in node.leases()}
            for record in node.records("vms"):
                address = next((leases.get(nic["mac"]) for nic in record.get("network_configs", [])), None)
                if record["state"] == "running" and address and record["config"]["name"].startswith(self.prefix):
                    places[record["config"]["name"]] = (node, record, address)
        return places

    def follow(self, name, is_over):
        while not is_over.wait(self.interval):
            place = self.places.get(name)
            if not place:
                continue
            node, record, address = place
            with self.history(name).lock, contextlib.suppress(OSError, ValueError):  # a stopped guest does not answer
                counter, boot_id = ask(address, self.timeout)
                # The address of a VM that was removed meanwhile may be another guest's by now.
                if (node.root / f"sim/vms/{record['id']}.json").exists():
                    self.note(name, record, counter, boot_id)

    def follow_all(self, is_over):
        followers = {}
        while not is_over.wait(self.interval):
            self.places = self.find_places()
            for name in self.places.keys() - followers.keys():
                followers[name] = threading.Thread(target=self.follow, args=(name, is_over), daemon=True)
                followers[name].start()
        for follower in followers.values():
            follower.join()

    @contextlib.contextmanager
    def running(self):
        is_over = threading.Event()
        thread = threading.Thread(target=self.follow_all, args=(is_over,), daemon=True)
        thread.start()
        try:
            yield self
        finally:
            is_over.set()
            thread.join()
        self.check()
