"""The MCP server through the client of the package `mcp`."""
import asyncio
import os
import signal

from cocoon_sandbox import aio
from mcp import Client, StdioServerParameters


def connect(*words, pid_file=os.devnull):
    return Client(StdioServerParameters(command="sh", args=["-c", 'echo $$ > "$0"; exec cocoon-sandbox-mcp "$@"', str(pid_file), *words],
                                        env=dict(os.environ)))


async def call(client, tool, fails=False, **arguments):
    result = await client.call_tool(tool, arguments)
    assert result.is_error == fails, result
    return result.structured_content if tool == "run_command" and not fails else result.content[0].text


async def test_tools_in_an_attached_sandbox():
    path = "/tmp/new/a $(b)'.json"
    async with await aio.claim("python") as box:
        async with connect("--attach", box.name) as client:
            await call(client, "write_file", path=path, content='{"é": [1, 2, 2]}\r\n')
            assert "2 times" in await call(client, "edit_file", fails=True, path=path, old_text="2", new_text="3")
            await asyncio.gather(call(client, "edit_file", path=path, old_text="1", new_text="null"),
                                 call(client, "edit_file", path=path, old_text="é", new_text="ü"))
            assert await call(client, "read_file", path=path) == '{"ü": [null, 2, 2]}\r\n'
            assert "No such file" in await call(client, "read_file", fails=True, path=__file__)
            assert "limit" in await call(client, "read_file", fails=True, path="/dev/zero")
            done = await call(client, "run_command", command=r"pwd; touch $'\xff'; echo no >&2; exit 3", cwd="/tmp/new")
            assert done == {"exit_code": 3, "stdout": "/tmp/new\n", "stderr": "no\n", "truncated": False}
            assert await call(client, "list_directory", path="/tmp/new") == "-rw-r--r-- 22 a $(b)'.json\n-rw-r--r-- 0 ?\n"
            done = await call(client, "run_command", command="seq 100000")
            assert (len(done["stdout"]), done["truncated"]) == (64 << 10, True)
            await call(client, "run_command", command="setsid -f sh -c 'sleep 1; echo up' > /tmp/log 2>&1")
            done = await call(client, "run_command", command="tail -f /tmp/log", timeout=10)
            assert (done["exit_code"], done["stdout"]) == (None, "up\n")
        assert (await box.stat(path)).size == 22


async def test_a_signal_deletes_the_claimed_sandbox(tmp_path):
    async def names():
        return {box.name for box in await aio.sandboxes()}
    before = await names()
    async with connect("--pool", "python", pid_file=tmp_path / "pid") as client, asyncio.timeout(300):
        await asyncio.gather(*(call(client, "run_command", command="true") for _ in range(3)))
        name, = await names() - before
        os.kill(int((tmp_path / "pid").read_text()), signal.SIGTERM)
        while name in await names():
            await asyncio.sleep(0.2)


async def test_another_namespace_is_refused():
    async with connect("--pool", "python", "--namespace", "default") as client:
        for _ in range(2):
            assert "forbidden" in await call(client, "run_command", fails=True, command="true")
