"""One request's way into its guest: the user, the time limit and the file tools."""
import base64
import copy
import dataclasses
import errno
import posixpath
import re
import time
from collections.abc import AsyncIterator, Awaitable

from starlette.requests import Request

from ...._call import Feeder, repeating
from ...._deadline import Deadline
from ...._errors import Error
from ...._execute import check_tool
from ...._protocol import Fields
from ...._relay import NarrowCall
from ...._streams import MESSAGE_BYTES_MAX, Collector, Sink
from ..errors import Refusal
from ..limits import Allowance
from ..target import ALLOWANCE_KEY, SCOPE_KEY, Target
from ..tasks import first_of

CALL_SECONDS = 600
ACCOUNT_SECONDS = 60
ACCOUNTS_MAX = 8  # cached for one sandbox
PATH_MAX = 4096
# Memory for a byte of a guest's text. JSON may need six, a name is also in its path, and there are four copies.
TEXT_FACTOR = 48
ACCOUNT = re.compile(r"([^\0]{0,256})\0(/[^\0]{0,4095})\0(/[^\0]{0,4095})\0")


@dataclasses.dataclass(frozen=True)
class Account:
    """`user` is None for the image's USER. Commands start in `directory`."""
    user: str | None
    name: str
    home: str
    directory: str
    expires: float

    @property
    def file_rights(self) -> Fields:
        """As in E2B, a file call may reach every file, and what it creates belongs to the user."""
        return [("user", self.user), ("privileged", 1)]

    def resolve(self, path: str) -> str:
        if "\0" in path or len(path) > PATH_MAX:
            raise Refusal(400, f"a path must have at most {PATH_MAX} characters, and no NUL")
        relative = "." + path[1:] if path == "~" or path.startswith("~/") else path
        return "/" + posixpath.normpath(posixpath.join(self.home, relative)).lstrip("/")


class UnknownUser(Refusal):
    def __init__(self) -> None:
        super().__init__(400, "the user is not in the sandbox's /etc/passwd; name another, or add it")


class Caller:
    """`seconds` limits the call, unless the request has its own limit."""

    def __init__(self, request: Request, seconds: float | None) -> None:
        self.request = request
        self.target: Target = request.scope[SCOPE_KEY]
        self.allowance: Allowance = request.scope[ALLOWANCE_KEY]
        self.guest = self.target.box._guest
        limit = self.number("Connect-Timeout-Ms") / 1000 or seconds
        what = f"sandbox {self.target.box.name}: {posixpath.basename(request.scope['path'])}"
        self.deadline = Deadline(what, limit, is_announced=False)

    def number(self, header: str) -> int:
        """0 if it is absent."""
        if not re.fullmatch("[0-9]{1,10}", value := self.request.headers.get(header, "0")):
            raise Refusal(400, f"the header {header} must be a number of at most 10 digits")
        return int(value)

    def deadline_of(self, tool: str, path: str) -> Deadline:
        """The request's, whose errors name that step."""
        deadline = copy.copy(self.deadline)
        deadline.what = f"sandbox {self.target.box.name}: {tool} {path!r}"
        return deadline

    def seconds_left(self, most: float = CALL_SECONDS) -> float:
        if (left := self.deadline.left()) <= 0:
            raise self.deadline.expired()
        return min(left, most)

    async def while_connected(self, work: Awaitable[None]) -> None:
        """Cancels `work` if the client disconnects. The rest of the request's body is discarded."""
        async def await_disconnect() -> None:
            while (await self.request.receive())["type"] != "http.disconnect":
                pass
        await first_of(work, await_disconnect())

    async def account(self) -> Account:
        """The request's user. By default that is `user`, or in an image without that account, its USER."""
        name = self._user_name()
        known: dict[str, Account] = self.target.cache.setdefault("accounts", {})
        if name in known and time.monotonic() < known[name].expires:
            return known[name]
        try:
            account = await self._read_account(name or self.target.default_user)
        except UnknownUser:
            if name:
                raise
            account = await self._read_account(None)
        if len(known) >= ACCOUNTS_MAX:
            known.clear()
        known[name] = account
        return account

    async def resolve(self, path: str) -> str:
        return (await self.account()).resolve(path)

    async def tool(self, name: str, path: str | None, *words: str | int, rights: Fields | None = None,
                   chunks: AsyncIterator[bytes] | None = None, sink: Sink | None = None,
                   limit: int = MESSAGE_BYTES_MAX, window: int = NarrowCall.window) -> bytes:
        """Runs a tool once. Unless its output goes to `sink`, returns that, and reserves the memory to make a response
        of it. Raises FileError with the tool's errno."""
        fields = [("tool", 1), *(("arg", word) for word in (name, path, *words)),
                  *((await self.account()).file_rights if rights is None else rights)]
        deadline, output = self.deadline_of(name, path) if path else self.deadline, bytearray()

        def keep(data: bytes) -> None:
            output.extend(data)
            if len(output) > limit:
                raise Refusal(400, f"{deadline.what}: the result exceeds {limit} bytes; run a command instead")
            self.allowance.need("output", TEXT_FACTOR * len(output))
        collector = Collector(deadline.what, on_stdout=sink or keep)
        call = NarrowCall(self.guest, deadline, fields, feeder=Feeder(chunks) if chunks else None, collector=collector)
        # Each of the three streams may have one window in the call, and another in its link.
        self.allowance.need("windows", 6 * (window - call.window))
        call.window = window
        ended = await call.run()
        if ended.errno == errno.EINVAL:
            raise UnknownUser()
        check_tool(deadline, collector, ended, name, path or "")
        return bytes(output)

    def _user_name(self) -> str:
        name = self.request.query_params.get("username", "")
        scheme, _, credentials = self.request.headers.get("Authorization", "").partition(" ")
        if not name and scheme.lower() == "basic":
            try:
                name = base64.b64decode(credentials, validate=True).decode().partition(":")[0]
            except ValueError:
                raise Refusal(400, "the header Authorization must have a user's name in base64") from None
        if "\0" in name or len(name) > 256:
            raise UnknownUser()
        return name

    async def _read_account(self, user: str | None) -> Account:
        output = await repeating(lambda: self.tool("account", ".", rights=[("user", user), ("privileged", 1)]))
        if not (match := ACCOUNT.fullmatch(output.decode(errors="replace"))):
            raise Error(f"{self.deadline.what}: the guest sent a malformed account")
        name, home, directory = match.groups()
        return Account(user, name, home, home if directory == "/" else directory, time.monotonic() + ACCOUNT_SECONDS)
