#!/usr/bin/env python3
"""cells.py [--real] [CASE...]: run_code with Jupyter's real kernels, through our client, E2B's SDK and the MCP server.
It downloads the interpreter's Python packages, and with --real builds its image. The case cookbook
needs COOKBOOK."""
import asyncio
import os
import pathlib
import secrets
import subprocess
import sys

import harness

import cookbook_examples
import interpreter
import scripted_model
import upstream
from case_runner import Skipped
from cases import PATIENCE, expect, expect_in
from claims import pools_of
from cluster import REPO, wait


def python_with_mcp():
    wanted, = (line for line in (REPO / "test/frameworks/requirements.txt").read_text().split() if line.startswith("mcp=="))
    return subprocess.check_output([REPO / "hack/python-env", "mcp", wanted, "kubernetes", "websocket-client"],
                                   text=True).strip() + "/python"


def python_with_smolagents():
    return subprocess.check_output([REPO / "hack/python-env", "smolagents", "smolagents[e2b]==1.26.2"], text=True).strip() + "/python"


IS_REAL = "--real" in sys.argv
NAMED = " ".join(word for word in sys.argv[1:] if word != "--real")
if IS_REAL:
    interpreter.layout()
else:
    interpreter.packages()
if not IS_REAL and (not NAMED or "mcp" in NAMED):
    python_with_mcp()
if not NAMED or "smolagents" in NAMED:
    python_with_smolagents()
harness.enter()
import cell_reports  # noqa: E402
import cocoon_sandbox  # noqa: E402
import e2b  # noqa: E402
from cases_cells import client_of  # noqa: E402
from cases_envd import raised  # noqa: E402
from cocoon_sandbox._deadline import in_background  # noqa: E402
from e2b_code_interpreter import Sandbox  # noqa: E402

SLEEP = "import time; print('begun', flush=True); time.sleep(999)"
DRAW = "import random, numpy; print(random.random(), numpy.random.rand())"


def start(case, replicas=0):
    case.add_node()
    interpreter.create_pool(case, replicas)
    return harness.Tenant(case)


def sleeping(box, **options):
    """A cell that has begun."""
    heard = []
    running = in_background(lambda: box.run_code(SLEEP, on_stdout=heard.append, **options))
    wait("the cell has begun", PATIENCE, lambda: heard)
    return running


def results(box):
    kernel = box.shell("pgrep -f 'ipykernel_[l]auncher'").text.strip()
    cell = box.run_code("import os, sys; x = 41; print('é', os.environ['A']); print('e', file=sys.stderr); os.getpid()")
    expect("the first cell, in the kernel that was waiting", (cell.stdout, cell.stderr, cell.text, cell.number, cell.error),
           ("é of the claim\n", "e\n", kernel, 1, None))
    expect("state, and the directory", box.run_code("x + 1, os.getcwd()").text, "(42, '/home/user')")
    error = box.run_code("1 / 0").error
    expect("an error", (error.name, error.value, "1 / 0" in error.traceback, "\x1b" in error.traceback),
           ("ZeroDivisionError", "division by zero", True, False))
    expect("input", box.run_code("input()").error.name, "StdinNotImplementedError")
    table, = box.run_code("import pandas; pandas.DataFrame({'a': [1, None], 2: pandas.to_datetime(['2030-01-02', None])})").results
    expect("a table", (table.table, "<table" in table.html), ({"a": [1, None], "2": ["2030-01-02T00:00:00", None]}, True))
    chart, = box.run_code("import matplotlib.pyplot as p; p.bar(['a'], [3]); p.title('T');").results
    expect("a chart", (chart.png[:4], chart.chart["type"], chart.chart["title"], chart.is_main), (b"\x89PNG", "bar", "T", False))
    expect("a dictionary", box.run_code("{'a': [1.5, float('nan')]}").results[0].json, {"a": [1.5, None]})
    expect("a forked child's output", box.run_code(
        "import multiprocessing; child = multiprocessing.Process(target=print, args=['child'])\n"
        "child.start(); child.join()").stdout, "child\n")
    shell = box.run_code("import time, unittest.mock as mock; begun = time.monotonic()\n"
                         "with mock.patch.object(sys.stdout, 'flush', wraps=sys.stdout.flush) as flush:\n"
                         "    !sleep 1; echo slept\n"
                         "flush.call_count <= 2 * (time.monotonic() - begun) + 2")
    expect("a shell command, which the kernel polls twice a second", (shell.stdout, shell.text), ("slept\r\n", "True"))
    box.run_code(":", language="bash")
    expect("the kernels' ports", box.shell("ss -Hltunp | grep python").text, "")
    expect_in("their Unix sockets", "python", box.shell("ss -Hlxp").text)


def variables(box):
    value = "a'b\n\t$(c) !é"
    for language, code in (("python", "print(os.environ['A'], os.getenv('B', 'none'))"), ("bash", 'echo "$A" ${B-none}')):
        expect(f"variables in {language}", [box.run_code(code, language=language, env=env).stdout
                                            for env in ({"A": value, "B": 1}, None)],
               [f"{value} 1\n", "of the claim none\n"])
    expect("a failure in bash", box.run_code("pwd; (exit 3)", language="bash").error.value, "3")


def seeds(box):
    """A fork has another machine id. Each case runs twice, and the two must repeat their numbers only with a seed."""
    def draws(code, language):
        box.run_code(code, language=language)
        box.write("/etc/machine-id", secrets.token_hex(16))
        return set(box.run_code(DRAW if language == "python" else "echo $RANDOM$RANDOM$RANDOM", language=language).stdout.split())
    box.run_code("import random, numpy; states = random.getstate(), numpy.random.get_state()")
    restore = "random.setstate(states[0]); numpy.random.set_state(states[1])"
    for code, language, repeated in (
            (restore, "python", 0), (f"random.seed(1); numpy.random.seed(1); {restore}", "python", 0),
            ("random.seed(1); numpy.random.set_state(states[1])", "python", 1), ("random.seed(0); numpy.random.seed(seed=0)", "python", 2),
            ("random.setstate(random.Random(1).getstate()); numpy.random.set_state(numpy.random.RandomState(1).get_state())", "python", 2),
            ("random.seed(); numpy.random.seed(None); states = random.getstate(), numpy.random.get_state()", "python", 0),
            (restore, "python", 0), ("eval RAN''DOM=1", "bash", 0), ("RANDOM=1", "bash", 1)):
        expect(f"repeated numbers after {code}", len(draws(code, language) & draws(code, language)), repeated)


def interrupts(box):
    raised(cocoon_sandbox.Timeout, "timed out", box.run_code, "while True: print(1, flush=True)", timeout=1)
    running = sleeping(box)
    raised(cocoon_sandbox.Timeout, "timed out", box.run_code, "x = 'a cell whose caller has left'", timeout=1)
    box.interrupt()
    expect("an interrupt keeps the variables", (running.result().error.name, box.run_code("x").text), ("KeyboardInterrupt", "41"))
    raised(cocoon_sandbox.Timeout, "timed out", box.run_code, "sleep 999", language="bash", timeout=1)
    expect("bash after a timeout", box.run_code("echo back", language="bash").stdout, "back\n")

    async def slow_reader():
        lines = []

        async def take(text):
            if not lines:
                while (await box.aio.shell("test -e /tmp/written")).exit_code:
                    await asyncio.sleep(0.1)
            lines.append(text)
        await box.aio.run_code("for n in range(3000): print(n, 'x' * 4000, flush=True)\nopen('/tmp/written', 'w');", on_stdout=take)
        return "".join(lines).split()[::2]
    expect("a slow reader gets each line", asyncio.run(slow_reader()) == [str(n) for n in range(3000)], True)


def contexts(box):
    box.write("/tmp/a b/ipykernel_launcher.py", "raise SystemExit")
    other = box.create_context(cwd="/tmp/a b")
    expect("a new context", box.run_code("import os; 'x' in dir(), os.getcwd()", context=other).text, "(False, '/tmp/a b')")
    expect("the contexts", [each.language for each in box.contexts()], ["python", "bash", "python"])
    running = sleeping(box, context=other.id)
    expect("another context meanwhile", box.run_code("x").text, "41")
    box.restart_context(other)
    expect("a restart", (running.result().error.name, box.run_code("os", context=other).error.name), ("DeadKernelError", "NameError"))
    box.remove_context(other)
    expect("the status", raised(cocoon_sandbox.KernelError, "not found", box.run_code, "1", context=other).status, 404)
    raised(cocoon_sandbox.KernelError, "only for bash, python", box.run_code, "1", language="js")
    raised(cocoon_sandbox.KernelError, "not a directory", box.create_context, cwd="/none")
    raised(cocoon_sandbox.KernelError, "NUL", box.run_code, "1", env={"A": "\0"})


def deaths(box):
    error = box.run_code("os._exit(7)").error
    expect("a kernel that dies in a cell", (error.name, "code 7" in error.value), ("DeadKernelError", True))
    pid = box.run_code("import os; x = 1; os.getpid()").text
    # Its main thread is a zombie before the others have ended.
    box.shell(f"kill -KILL {pid}; until [ $(grep -cE 'zombie|^Threads:.1$' /proc/{pid}/status) = 2 ]; do sleep 0.1; done")
    cell = box.run_code("'x' in dir()")
    expect("one that dies between cells", (cell.text, "variables are lost" in cell.stderr), ("False", True))
    raised(cocoon_sandbox.KernelError, "ended early", box.run_code, "import os, time; os.kill(os.getppid(), 9); time.sleep(999)")
    expect("after the service's death", box.run_code("1 + 1").text, "2")


def cells_of_the_client(case):
    tenant = start(case)
    with cocoon_sandbox.claim(interpreter.POOL.name, env={"A": "of the claim"}, **client_of(tenant)) as box:
        for part in (results, variables, seeds, interrupts, contexts, deaths):
            part(box)
        plain = cocoon_sandbox.attach(box.name, sessions=False, **client_of(tenant))
        expect("without a session", plain.run_code("1 + 2").text, "3")


def cells_report_what_happened(case):
    tenant = start(case)
    with cocoon_sandbox.claim(interpreter.POOL.name, env={"A": "of the claim"}, **client_of(tenant)) as box:
        expect("checks that failed", cell_reports.failures(box), [])


def first_cell_starts_the_service(case):
    tenant = harness.start(case)
    with cocoon_sandbox.claim("base", **client_of(tenant)) as box:
        box.shell("mkdir /opt; ln -s /usr/local/cocoon-cells /opt", check=True)
        cells = [in_background(lambda: box.run_code("import os; os.getpid()")) for _ in range(3)]
        expect("the kernels of concurrent first cells", len({cell.result().text for cell in cells}), 1)
        raised(cocoon_sandbox.Timeout, "timed out", box.run_code, "x = 5; " + SLEEP, timeout=2)
        expect("the service outlasts a killed relay", box.run_code("x").text, "5")


def cells_of_the_sdk_and_mcp(case):
    tenant, lines = start(case), []
    sandbox = Sandbox.create(envs={"A": "a"}, timeout=3600, **tenant.options)
    done = sandbox.run_code("import os; print(1); os.environ['A'] + os.environ['B']", envs={"B": "b"}, on_stdout=lines.append)
    expect("a cell", (done.text, done.execution_count, [each.line for each in lines]), ("ab", 1, ["1\n"]))
    chart, = sandbox.run_code("import matplotlib.pyplot as p; p.plot([1, 2], [3, 4]); p.show()").results
    expect("a chart", (bool(chart.png), chart.chart.elements[0].points), (True, [(1, 3), (2, 4)]))
    expect("an error", sandbox.run_code("1 / 0").error.name, "ZeroDivisionError")
    raised(e2b.TimeoutException, "timed out", sandbox.run_code, SLEEP, timeout=1)
    expect("after a timeout", sandbox.run_code("os.environ['A']").text, "a")
    for language, code in (("python", "print(os.getenv('E2B_SANDBOX'), os.getenv('E2B_SANDBOX_ID'))"),
                           ("bash", "echo $E2B_SANDBOX $E2B_SANDBOX_ID")):
        expect(f"E2B's variables in {language}", sandbox.run_code(code, language=language).logs.stdout, [f"true {sandbox.sandbox_id}\n"])
    context = sandbox.create_code_context(cwd="/tmp", language="bash")
    sandbox.restart_code_context(context)
    expect("a context", sandbox.run_code("pwd", context=context).logs.stdout, ["/tmp\n"])
    sandbox.remove_code_context(context)
    expect("the contexts", [each.language for each in sandbox.list_code_contexts()], ["python", "bash"])
    raised(e2b.NotFoundException, context.id, sandbox.run_code, "1", context=context)
    box, = cocoon_sandbox.sandboxes(**client_of(tenant))
    expect("the MCP server", subprocess.check_output(
        [python_with_mcp(), REPO / "test/e2b/programs/mcp_cells.py", "--attach", box.name, "-n", case.namespace],
        env={**os.environ, "KUBECONFIG": str(tenant.admin.kubeconfig)}, text=True), "ok\n")
    running = sleeping(sandbox)
    sandbox.kill()
    raised(e2b.TimeoutException, "sandbox was killed", running.result)


def mcp_calls_end_in_time(case):
    """One sandbox works, one is on a node that stops responding, and one never starts."""
    tenant = start(case)
    box = cocoon_sandbox.claim(interpreter.POOL.name, **client_of(tenant))
    box.run_code("1")
    case.kubectl("cordon", case.nodes[0].name)
    stopped = case.add_node()
    silent = cocoon_sandbox.claim(interpreter.POOL.name, **client_of(tenant))
    case.kubectl("cordon", stopped.name)
    words = [python_with_mcp(), REPO / "test/e2b/programs/mcp_in_time.py", case.namespace, box.name, silent.name, interpreter.POOL.name]
    with subprocess.Popen(words, env={**os.environ, "KUBECONFIG": str(tenant.admin.kubeconfig)}, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        expect("the servers", client.stdout.readline(), "connected\n")
        with stopped.vk.held():
            print(file=client.stdin, flush=True)
            late = client.stdout.readline()
    expect("calls with another outcome", late, "{}\n")


def drain_during_a_cell(case):
    tenant, lines = start(case, replicas=0), []
    with cocoon_sandbox.claim(interpreter.POOL.name, timeout=15 * PATIENCE, **client_of(tenant)) as box:
        code = "import os, time\nn = 0\nwhile not os.path.exists('/tmp/go'): print(n := n + 1); time.sleep(0.2)\nn"
        running = in_background(lambda: box.run_code(code, on_stdout=lines.append, timeout=None))
        wait("output", PATIENCE, lambda: lines)
        case.drain(case.nodes[0])
        case.add_node()
        box.write("/tmp/go", "")
        count = int(running.result().text)
        expect("each line once", "".join(lines).split(), [str(n + 1) for n in range(count)])
        expect_in("the next cell", str(count), box.run_code("n").text)


def await_pool(case):
    """Programs keep the SDKs' default limit for a create, which is shorter than a kernel's start without KVM."""
    path = f"{pools_of(case)}/{interpreter.POOL.name}"
    wait("a guest is ready", 5 * PATIENCE, lambda: case.api.get(path).get("status", {}).get("readyReplicas"))


def smolagents(case):
    output = subprocess.check_output([python_with_smolagents(), REPO / "test/e2b/programs/smolagents_task.py"],
                                     env=start(case, replicas=1).environment(), text=True)
    expect("the agent's answer", output.splitlines()[-1], "5050")


def cookbook(case):
    """Simulated guests lack the account `user`, in whose home two of the examples expect their uploads."""
    if not (checkout := os.environ.get("COOKBOOK")):
        raise Skipped("E2B's cookbook: COOKBOOK is not set", optional=True)
    tenant, script = upstream.start_pools(case, ["python-cells"]), scripted_model.start(case)
    for example in cookbook_examples.ALL:
        await_pool(case)
        cookbook_examples.run_example(example, pathlib.Path(checkout), tenant, script)


if IS_REAL:
    sys.argv.remove("--real")
    harness.run([drain_during_a_cell, cookbook, smolagents], real=True)
interpreter.extend_usr()
harness.run([], [cells_of_the_client, cells_report_what_happened, first_cell_starts_the_service, cells_of_the_sdk_and_mcp,
                 mcp_calls_end_in_time, smolagents])
