"""The service's requests, one for each connection. docs/internals/guest-program.md has the protocol.

A cell's output includes what the threads and processes of earlier cells print while it runs. What they print between cells
is discarded, or appears in the next cell. In Python, `exit()` ends the cell with the error `SystemExit`, and the variables
stay. After a timeout or a cancelled call, the cell is interrupted every 5 seconds until it ends. An interrupt reaches the
processes that the running cell has started, and spares the servers of earlier cells. Kernels for other languages than Python
and Bash get it with their whole process group. A running cell ends with `DeadKernelError`; if none was running, the next
cell's `stderr` begins with a line that says so. If the guest's service for cells is killed, or the guest boots again, a
running call fails and all contexts are lost. In Bash, a cell that unsets `PROMPT_COMMAND` does not end until its context is
restarted. After `set -e`, any cell whose last status is not 0 ends the shell."""
import asyncio
import contextlib
import json
import os
import pathlib
import socket
from typing import Any

from cocoon_events import Json
from cocoon_kernels import Context, Refusal, check_code, find_kernel

REQUEST_BYTES = 16 << 20
CONTEXTS_MAX = 32
CWD_BYTES_MAX = 512
OF_ONE_COMMAND = ("COCOON_RUN_ID", "PWD", "OLDPWD", "SHLVL", "_")


def _lasting(variables: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in variables.items() if name not in OF_ONE_COMMAND}


class Connection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    async def receive(self) -> tuple[dict[str, str], Json]:
        """The relay's variables, and the request."""
        items = os.fsdecode(await self._reader.readuntil(b"\0\0")).split("\0")
        variables = dict(item.split("=", 1) for item in items if "=" in item)
        return _lasting(variables), json.loads(await self._reader.readuntil(b"\n"))

    def has_left(self) -> bool:
        return self._reader.at_eof() or self._writer.is_closing()

    async def send(self, **fields: Any) -> None:
        """Waits while the caller does not read. Does nothing once it has left."""
        if not self.has_left():
            self._writer.write(json.dumps(fields).encode() + b"\n")
            with contextlib.suppress(ConnectionError):
                await self._writer.drain()


class Service:
    def __init__(self, folder: pathlib.Path) -> None:
        self._folder = folder
        self._contexts: dict[str, Context] = {}
        self._defaults: dict[str, Context] = {}  # by the name of the kernel

    def _add(self, language: str | None, cwd: str | None = None) -> Context:
        if len(self._contexts) >= CONTEXTS_MAX:
            raise Refusal(400, f"the sandbox has {CONTEXTS_MAX} contexts; remove one")
        cwd = os.path.abspath(os.path.expanduser(cwd or "."))
        if not os.path.isdir(cwd) or len(os.fsencode(cwd)) > CWD_BYTES_MAX:
            raise Refusal(400, f"{cwd!r:.200} is not a directory in the sandbox, or exceeds {CWD_BYTES_MAX} bytes")
        context = Context(*find_kernel(language), cwd, self._folder)
        self._contexts[context.id] = context
        return context

    def find(self, context_id: str | None = None, language: str | None = None) -> Context:
        if context_id:
            if context_id not in self._contexts:
                raise Refusal(404, f"context {context_id!r:.100} was not found; list the contexts, or create one")
            return self._contexts[context_id]
        name = find_kernel(language)[0]
        if name not in self._defaults or self._defaults[name].id not in self._contexts:
            self._defaults[name] = self._add(language)
        return self._defaults[name]

    async def _manage(self, request: Json, variables: dict[str, str]) -> list[Context]:
        operation = request["operation"]
        if operation == "list":
            return list(self._contexts.values())
        if operation == "create":
            context = self._add(request.get("language"), request.get("cwd"))
            try:
                await context.restart(variables)
            except Refusal:
                self._contexts.pop(context.id, None)
                raise
            return [context]
        context = self.find(request.get("context"), request.get("language"))
        if operation == "restart":
            await context.restart(variables)
        elif operation == "interrupt":
            context.interrupt()
        elif operation == "remove":
            await self._contexts.pop(context.id).close()
        else:
            raise Refusal(400, f"the sandbox's image does not know the operation {operation!r:.100}; use a newer one")
        return [context]

    async def _respond(self, connection: Connection) -> None:
        variables, request = await connection.receive()
        if request["operation"] == "run":
            context, own = self.find(request.get("context"), request.get("language")), request.get("env") or {}
            context.check_variables(own)
            check_code(request["code"])
            await connection.send(status=200)
            await context.run(request["code"], variables, own, connection, bool(request.get("unquotes")))
        else:
            found = await self._manage(request, variables)
            await connection.send(status=200, contexts=[
                {"id": each.id, "language": each.language, "cwd": each.cwd} for each in found])
        await connection.send(type="end_of_execution")

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = Connection(reader, writer)
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            try:
                await self._respond(connection)
            except Refusal as refusal:
                await connection.send(status=refusal.status, message=str(refusal))


def run(listener: socket.socket, folder: pathlib.Path, warms_up: bool) -> None:
    """Serves until the process is killed."""
    async def serve() -> None:
        service = Service(folder)
        server = await asyncio.start_unix_server(service.serve, sock=listener, limit=REQUEST_BYTES)
        if warms_up:
            await service.find().warm_up(_lasting(dict(os.environ)))
            (folder / "ready").touch()
        await server.serve_forever()
    asyncio.run(serve())
