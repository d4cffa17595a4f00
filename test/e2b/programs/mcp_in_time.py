"""mcp_in_time.py NAMESPACE SANDBOX SILENT POOL: slow calls of a client that cancels each after 60 s, as the TypeScript SDK does.

It prints `connected`, reads a line after which the sandbox SILENT does not respond, and prints the calls that went wrong."""
import asyncio
import contextlib
import os
import sys

from mcp import Client, StdioServerParameters

SERVER = "from cocoon_sandbox.integrations.mcp import main; main()"
NAMESPACE, SANDBOX, SILENT, POOL = sys.argv[1:]


async def main():
    wrong, progress = {}, []

    async def note(value, *_):
        progress.append(value)

    async def check(name, client, wanted, tool, seconds=60, on_progress=None, **arguments):
        try:
            result = await asyncio.wait_for(client.call_tool(tool, arguments, progress_callback=on_progress), seconds)
        except TimeoutError:
            wrong[name] = "cancelled"
        else:
            if not all(words in result.content[0].text for words in wanted):
                wrong[name] = result.content[0].text

    async with contextlib.AsyncExitStack() as stack:
        working, silent, starting = [await stack.enter_async_context(Client(StdioServerParameters(
            command=sys.executable, args=["-c", SERVER, "-n", NAMESPACE, *words], env=dict(os.environ))))
            for words in (["--attach", SANDBOX], ["--attach", SILENT], ["--pool", POOL])]
        await check("before the silence", silent, ["up"], "run_command", command="echo up")
        print("connected", flush=True)
        input()
        await asyncio.gather(
            check("a command", working, ["begun", "timed out"], "run_command", command="echo begun; sleep 90"),
            check("a cell", working, ["begun", "timed out"], "run_code", code="import time; print('begun'); time.sleep(90)"),
            check("a longer limit", working, ["ended"], "run_command", 120, note, command="sleep 57; echo ended", timeout=100),
            check("a silent command", silent, ["has not finished"], "run_command", command="true"),
            check("a silent read", silent, ["has not finished"], "read_file", path="/etc/passwd"),
            check("a start", starting, ["still starting"], "write_file", path="/tmp/a", content=""))
        if len(progress) < 5 or progress != sorted(set(progress)):
            wrong["progress"] = progress
        print(wrong, flush=True)


asyncio.run(main())
