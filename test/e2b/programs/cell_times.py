"""What the way into a guest adds to a cell. All ways take turns on one guest, so that the machine's load cancels out."""
import statistics
import time

COMMANDS_MAX = 2  # the added time, in commands that take the same way
# For each line of input, it sends a cell to the service's socket and prints the milliseconds.
INSIDE = r"""import os, socket, sys, time
variables = b"".join(name + b"=" + value + b"\0" for name, value in os.environb.items())
for _ in sys.stdin:
    begun = time.perf_counter()
    with socket.socket(socket.AF_UNIX) as service:
        service.connect("/dev/shm/cocoon-cells-0/socket")
        service.sendall(variables + b'\0{"operation": "run", "code": "1 + 1"}\n')
        assert b'"text": "2"' in service.makefile("rb").read()
    print((time.perf_counter() - begun) * 1000, flush=True)"""


def timed(call, wanted):
    def milliseconds():
        begun = time.perf_counter()
        assert (found := call()) == wanted, found
        return (time.perf_counter() - begun) * 1000
    return milliseconds


def measure(box, sandbox, rounds):
    """`box` and `sandbox` are one guest, in our client and in E2B's SDK. Returns medians in milliseconds: that of a cell
    from inside, and for each client those of a cell and of a command."""
    sender = box.start(["python3", "-c", INSIDE])

    def inside():
        sender.write("\n")
        text = ""
        while not text.endswith("\n"):
            assert (output := sender.read()).exit_code is None, output
            text += output.text
        return float(text)
    times = {way: [] for way in (
        inside, timed(lambda: box.run_code("1 + 1").text, "2"), timed(lambda: box.run(["true"]).exit_code, 0),
        timed(lambda: sandbox.run_code("1 + 1").text, "2"), timed(lambda: sandbox.commands.run("true").exit_code, 0))}
    for number in range(rounds):
        for way in list(times)[::-1 if number % 2 else 1]:
            times[way].append(way())
    local, *others = map(statistics.median, times.values())
    return local, {"the Python client": others[:2], "E2B's SDK and the server": others[2:]}
