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
    """Repeats the call while an emulated guest boots, as the server tells a model to."""
    async with asyncio.timeout(600):
        while (result := await client.call_tool(tool, arguments)).is_error and "still starting" in result.content[0].text:
            pass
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


async def test_a_rollback_reaches_only_own_snapshots():
    before = {box.name for box in await aio.sandboxes()}
    async with connect("--pool", "python") as client:
        assert await call(client, "list_snapshots") == "[no snapshots]"
        await call(client, "write_file", path="/work", content="clean")
        name = await call(client, "take_snapshot", timeout=600)
        await call(client, "write_file", path="/work", content="broken")
        box, = [box for box in await aio.sandboxes() if box.name not in before]
        foreign = await box.snapshot()
        for tool in ("restore_snapshot", "delete_snapshot"):
            assert "has no snapshot" in await call(client, tool, fails=True, name=foreign)
        assert (await call(client, "list_snapshots")).split()[:2] == [name, "Ready"]
        await call(client, "restore_snapshot", name=name, timeout=600)
        assert await call(client, "read_file", path="/work") == "clean"
        await call(client, "delete_snapshot", name=name)
        assert await call(client, "list_snapshots") == "[no snapshots]"
        await call(client, "take_snapshot", timeout=600)
    assert await aio.snapshots(labels="cocoon-sandbox-mcp") == []
    assert await aio.delete_snapshot(foreign)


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


async def test_the_server_outlives_its_sandbox():
    before = {box.name for box in await aio.sandboxes()}
    async with connect("--pool", "python") as client:
        await call(client, "write_file", path="~/note", content="old")
        box, = [box for box in await aio.sandboxes() if box.name not in before]
        await box.extend(1)
        news = await call(client, "run_command", fails=True, command="sleep 999")
        assert "files and processes are gone" in news and "next call gets a new" in news
        assert "No such file" in await call(client, "read_file", fails=True, path="~/note")
        assert (await call(client, "run_command", command="echo new"))["stdout"] == "new\n"


async def test_an_attached_server_creates_nothing():
    box = await aio.claim("python")
    async with connect("--attach", box.name) as client:
        done = await call(client, "run_command", command="tail /dev/zero", timeout=300)
        assert done["exit_code"] == 137 and "ran out of memory" in done["stderr"]
        await box.delete()
        for _ in range(2):
            assert "cannot create another" in await call(client, "run_command", fails=True, command="sleep 999")
        assert await aio.sandboxes() == []
