"""mcp_cells.py ARGUMENT...: runs cells through the MCP server with those arguments, and prints `ok`."""
import asyncio
import base64
import os
import sys

from mcp import Client, StdioServerParameters

SERVER = "from cocoon_sandbox.integrations.mcp import main; main()"
SHOW = "from IPython.display import display; from PIL import Image\n"


async def main():
    async with Client(StdioServerParameters(command=sys.executable, args=["-c", SERVER, *sys.argv[1:]],
                                            env=dict(os.environ))) as client:
        async def cell(code, fails=False, **options):
            result = await client.call_tool("run_code", {"code": code, **options})
            assert result.is_error == fails, result
            return result.content
        text, picture = await cell("import matplotlib.pyplot as p; print('drawn'); p.plot([1, 2]); p.show()")
        assert text.text == "drawn\n" and picture.mime_type == "image/png", (text, picture.mime_type)
        assert base64.b64decode(picture.data).startswith(b"\x89PNG")
        text, *pictures = await cell(SHOW + "for _ in range(9): display(Image.new('RGB', (1, 1)))")
        assert len(pictures) == 8 and "left out" in text.text, text
        text, = await cell("display({'image/png': 'bm9uZQ=='}, raw=True)")
        assert "left out" in text.text, text
        text, = await cell("print('x' * 100000); 1 / 0")
        assert "truncated" in text.text and "ZeroDivisionError" in text.text and len(text.text) < 70000, text
        text, = await cell("import time; time.sleep(999)", timeout=1)
        assert "timed out" in text.text, text
        assert "no kernel for" in (await cell("1", fails=True, language="cobol"))[0].text
    print("ok")


asyncio.run(main())
