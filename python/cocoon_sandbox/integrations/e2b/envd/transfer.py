"""GET and POST /files. Content is streamed between the client and the guest, and is stored nowhere else."""
import posixpath

from python_multipart.multipart import parse_options_header
from starlette.routing import Route
from starlette.types import Send

from ...._relay import NarrowCall
from ...._streams import CHUNK_BYTES
from ..errors import Refusal, not_supported
from .bodies import Chunks, Form, decompressed, evened, limited
from .caller import TEXT_FACTOR, Caller
from .rpc import MESSAGE_BYTES, Endpoint, Json, response_of

UPLOAD_BYTES = 16 << 30  # of one request, both before and after decompression
UPLOAD_WINDOW_BYTES = 512 << 10  # for a file of more than one chunk
ENTRY_BYTES = 512  # of memory for a file in the response, without its path
TRANSFER_SECONDS = 6 * 3600


async def download(caller: Caller, send: Send) -> None:
    """After the first byte, an error can only break the connection, which the client sees as an incomplete body."""
    has_begun = False

    async def send_data(data: bytes) -> None:
        nonlocal has_begun
        if not has_begun:
            has_begun = True
            await send({"type": "http.response.start", "status": 200,
                        "headers": [(b"content-type", b"application/octet-stream")]})
        await send({"type": "http.response.body", "body": data, "more_body": bool(data)})

    async def send_file() -> None:
        await caller.tool("read", await caller.resolve(caller.request.query_params.get("path", "")), sink=send_data)
        await send_data(b"")
    await caller.while_connected(send_file())


def _body(caller: Caller) -> Chunks:
    headers = caller.request.headers
    if any(name.startswith("x-metadata-") for name in headers):
        raise not_supported("the metadata of files", "run setfattr in the sandbox", 400)
    if int(headers.get("Content-Length", "0")) > UPLOAD_BYTES:
        raise Refusal(413, f"the upload exceeds {UPLOAD_BYTES} bytes; send it in several files")
    if (encoding := headers.get("Content-Encoding", "identity").lower()) not in ("identity", "gzip"):
        raise not_supported("this Content-Encoding", "use gzip or none", 400)
    body = limited(caller.request.stream(), UPLOAD_BYTES)
    return limited(decompressed(body), UPLOAD_BYTES) if encoding == "gzip" else body


async def _write(caller: Caller, name: str, content: Chunks) -> Json:
    if not name:
        raise Refusal(400, "the upload needs the parameter `path`, or a file name in each part")
    path, chunks = await caller.resolve(name), evened(content)
    first = await anext(chunks, b"")  # a short body that is malformed then leaves the old file

    async def whole() -> Chunks:
        yield first
        async for chunk in chunks:
            yield chunk
    window = NarrowCall.window if len(first) < CHUNK_BYTES else UPLOAD_WINDOW_BYTES
    await caller.tool("overwrite", path, chunks=whole(), window=window)
    return {"name": posixpath.basename(path), "type": "file", "path": path}


async def upload(caller: Caller, send: Send) -> None:
    request, body, written, size = caller.request, _body(caller), [], 0
    kind, options = parse_options_header(request.headers.get("Content-Type"))
    path = request.query_params.get("path", "")
    if kind == b"application/octet-stream":
        written.append(await _write(caller, path, body))
    elif kind == b"multipart/form-data" and options.get(b"boundary"):
        async for name, content in Form(body, options[b"boundary"]).files():
            if path and written:
                raise Refusal(400, "an upload with the parameter `path` must have only one file")
            if size > MESSAGE_BYTES:
                raise Refusal(413, f"the upload's paths exceed {MESSAGE_BYTES} bytes; send it in several requests")
            written.append(await _write(caller, path or name, content))
            size += len(written[-1]["path"].encode())
            caller.allowance.need("paths", TEXT_FACTOR * size + ENTRY_BYTES * len(written))
    else:
        raise not_supported("this Content-Type", "send application/octet-stream or multipart/form-data", 400)
    await response_of(written)(request.scope, request.receive, send)


ROUTES = [Route("/files", Endpoint(download, TRANSFER_SECONDS), methods=["GET"]),
          Route("/files", Endpoint(upload, TRANSFER_SECONDS), methods=["POST"])]
