"""The routes of envd, which is E2B's agent in a guest, and of its code interpreter. All state is in the guest."""
from starlette.responses import Response
from starlette.routing import Route, Router
from starlette.types import ASGIApp, Receive, Scope, Send

from ..errors import not_supported
from . import filesystem, interpreter, process, transfer


async def _unknown(scope: Scope, _receive: Receive, _send: Send) -> None:
    raise not_supported(scope["path"], "run a command in the sandbox instead")


def application() -> ASGIApp:
    """The scope must have a Target and an Allowance. A Refusal or Error before a response begins is the caller's."""
    return Router([*process.ROUTES, *filesystem.ROUTES, *transfer.ROUTES, *interpreter.ROUTES,
                   Route("/health", Response(status_code=204), methods=["GET"])],
                  redirect_slashes=False, default=_unknown)
