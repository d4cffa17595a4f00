"""What only real guests show. The pool code-interpreter-v1 has a boot snapshot. Prints `ok` at the end."""
import asyncio
import http.client
import os
import time

import cell_times
import cocoon_sandbox
from e2b_code_interpreter import Sandbox

DRAW = "import random, numpy; print(random.random(), numpy.random.rand())"
COUNT = """import os, time
n = 0
while not os.path.exists("/tmp/go"):
    print(n := n + 1, flush=True); time.sleep(0.2)
n"""


async def pause_and_fork_during_a_cell(box):
    """Returns the fork's random numbers."""
    lines, has_begun = [], asyncio.Event()
    running = asyncio.create_task(box.run_code(COUNT, on_stdout=lambda text: (lines.append(text), has_begun.set())))
    await has_begun.wait()
    await box.pause()
    await box.resume()
    async with await box.fork() as fork:
        await fork.write("/tmp/go", "")
        assert (await fork.run_code("kept, n > 0")).text == "('claim', True)"
        drawn = (await fork.run_code(DRAW)).stdout.split()
    await box.write("/tmp/go", "")
    count = int((await running).text)
    assert "".join(lines).split() == [str(n + 1) for n in range(count)], lines
    return drawn


def status_for_visitor(sandbox, method, path):
    connection = http.client.HTTPConnection(os.environ["E2B_API_URL"].removeprefix("http://"), timeout=60)
    connection.request(method, path, '{"code": "visited = True"}', {"Host": sandbox.get_host(49999)})
    return connection.getresponse().status


def kernels(text):
    return [line for line in text.splitlines() if "ipykernel_launcher" in line]


with cocoon_sandbox.claim("code-interpreter-v1", env={"PLACE": "claim"}) as box:
    before, begun = kernels(box.run(["ps", "-eww", "-o", "pid,args"]).text), time.monotonic()
    first = box.run_code("import os; kept = os.environ['PLACE']; os.getpid()")
    print(f"the first cell: {time.monotonic() - begun:.2f} s")
    assert [line.split()[0] for line in before] == [first.text] and first.number == 1, (before, first)
    draws = box.run_code(DRAW).stdout.split()
    assert box.shell("cat /proc/net/{tcp,udp}{,6} | grep -E ' (0A|07) ' | grep -v ':0044 '").text == "", "a port is open"
    assert box.run_code("echo $PLACE $PWD", language="bash").stdout == "claim /home/user\n"
    box.run_code("random.seed(1)")
    draws += asyncio.run(pause_and_fork_during_a_cell(box.aio))
    draws += box.run_code(DRAW).stdout.split()
    assert draws[-4] == draws[-2] == "0.13436424411240122", "a fork or pause has lost the seed"

others = {each.name for each in cocoon_sandbox.sandboxes()}
with Sandbox.create(envs={"PLACE": "sdk"}, timeout=1800, request_timeout=600) as sandbox:
    draws += "".join(sandbox.run_code(DRAW).logs.stdout).split()
    begun = time.monotonic()
    chart, = sandbox.run_code("import os, matplotlib.pyplot as p; p.title(os.environ['PLACE']); p.plot([1, 2]); p.show()").results
    print(f"a chart: {time.monotonic() - begun:.2f} s")
    assert chart.png and chart.chart.title == "sdk", chart
    tools = sandbox.commands.run("id -un; which node npm gcc make; touch /usr/local/{bin,lib/python3.13/dist-packages}/new").stdout
    assert tools.split()[0] == "user", tools
    assert [status_for_visitor(sandbox, *route) for route in (("POST", "/execute"), ("GET", "/contexts"))] == [502, 502]
    assert sandbox.run_code("visited").error.name == "NameError"
    same, = (each for each in cocoon_sandbox.sandboxes() if each.name not in others)
    inside, clients = cell_times.measure(same, sandbox, 20)
    for name, (cell, command) in clients.items():
        print(f"a cell from inside: {inside:.0f} ms; through {name}: {cell:.0f} ms, and a command {command:.0f} ms")
        assert cell - inside <= cell_times.COMMANDS_MAX * command
    dead = sandbox.run_code("x = [bytearray(b'x') * (50 << 20) for _ in range(100)]")
    assert dead.error.name == "DeadKernelError" and "lack of memory" in dead.error.value, dead
    assert sandbox.run_code("1 + 1").text == "2"
assert len(set(draws)) == 7, draws  # only the seeded number repeats
print("ok")
