"""Writes, edits and runs a program through the MCP server. Needs cocoon-sandbox[mcp], and a pool named python."""
import asyncio
import os

from mcp import Client, StdioServerParameters


async def main() -> None:
    async with Client(StdioServerParameters(command="cocoon-sandbox-mcp", args=["--pool", "python"], env=dict(os.environ))) as client:
        # A call fails if the sandbox takes long to start, and a model then repeats it. A larger timeout waits instead.
        await client.call_tool("run_command", {"command": "true", "timeout": 600})
        await client.call_tool("write_file", {"path": "/tmp/answer.py", "content": "print(6 * 9)\n"})
        await client.call_tool("edit_file", {"path": "/tmp/answer.py", "old_text": "9", "new_text": "7"})
        result = await client.call_tool("run_command", {"command": "python3 /tmp/answer.py"})
        print(result.structured_content or result.content)


asyncio.run(main())
