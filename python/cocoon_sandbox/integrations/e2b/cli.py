"""Lets E2B's SDKs use a Cocoon cluster. The cluster is that of KUBECONFIG, or else of the pod."""
import argparse
import asyncio
import logging
import os
import pathlib
import re
import socket
import sys

from ..._api import REMEDIES, Api
from ..._errors import Error
from . import keys

_DESCRIPTORS = 16384  # a request has up to five sockets


def _domain(text: str) -> str:
    if not re.fullmatch(r"[-a-z0-9]+(\.[-a-z0-9]+)*(:[0-9]{1,5})?", text.lower()):
        raise argparse.ArgumentTypeError("expected a name such as e2b.example.com, optionally with :PORT")
    return text.lower()


def _listen(address: str) -> socket.socket:
    host, _, number = address.rpartition(":")
    if not host or not number.isdecimal() or int(number) >= 1 << 16:
        raise ValueError(f"--listen must be HOST:PORT or fd:NUMBER, not {address!r}")
    if host == "fd":
        return socket.socket(fileno=int(number))
    is_ipv6 = ":" in host
    return socket.create_server((host.strip("[]"), int(number)), backlog=1024, dualstack_ipv6=is_ipv6,
                                family=socket.AF_INET6 if is_ipv6 else socket.AF_INET)


def _serve(arguments: argparse.Namespace) -> None:
    try:  # the other commands work without the extra
        import resource

        from .app import Application
        from .clients import Clients
        from .listener import Certificate, Listener
        from .tokens import Sealer
    except ModuleNotFoundError as error:
        raise Error(f"{error}; install cocoon-sandbox[e2b]") from None
    if bool(arguments.tls_cert) != bool(arguments.tls_key):
        raise ValueError("--tls-cert and --tls-key must be given together")
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, _DESCRIPTORS)), hard))
    sealer = Sealer(arguments.secret_file.read_bytes().strip())
    listener = Listener(Application(Clients(), sealer, arguments.domain),
                        Certificate(arguments.tls_cert, arguments.tls_key) if arguments.tls_cert else None)
    listening = _listen(arguments.listen)
    print(f"serving {arguments.domain} on {arguments.listen}", file=sys.stderr, flush=True)
    asyncio.new_event_loop().run_until_complete(listener.serve(listening))
    os._exit(0)  # requests that are left end as in a crash, which keeps their commands and sandboxes


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=keys.PROGRAM, description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    serve = commands.add_parser("serve", help="run one replica of the server")
    serve.add_argument("--listen", required=True, metavar="HOST:PORT", help="or fd:NUMBER, for an inherited socket")
    serve.add_argument("--domain", required=True, type=_domain, metavar="DOMAIN[:PORT]",
                       help="the SDKs' E2B_DOMAIN; a guest's port is at PORT-ID.DOMAIN")
    serve.add_argument("--secret-file", required=True, type=pathlib.Path, metavar="FILE",
                       help="at least 32 random bytes, the same for all replicas; changing them voids every key")
    serve.add_argument("--tls-cert", metavar="FILE", help="a certificate for *.DOMAIN; without one, plain HTTP")
    serve.add_argument("--tls-key", metavar="FILE", help="its private key")
    for name, text in (("create-key", "print a key for the server at E2B_API_URL or E2B_DOMAIN"),
                       ("revoke-key", "revoke all keys of that name; their sandboxes stay")):
        command = commands.add_parser(name, help=text, description=text)
        command.add_argument("name")
        command.add_argument("-n", "--namespace", help="the default is that of the kubeconfig")
    return parser


def main() -> None:
    arguments = _parser().parse_args()
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    for library in ("urllib3", "asyncio"):  # their warnings are about single connections
        logging.getLogger(library).setLevel(logging.ERROR)
    try:
        if arguments.command == "serve":
            _serve(arguments)
        elif arguments.command == "create-key":
            print(keys.create(Api(None, arguments.namespace), arguments.name))
        else:
            keys.revoke(Api(None, arguments.namespace), arguments.name)
    except (Error, ValueError, OSError) as error:
        message = str(error).replace(REMEDIES[403], "this needs the role `admin` in the namespace")
        sys.exit(f"{keys.PROGRAM} {arguments.command}: {message}")
    except KeyboardInterrupt:
        sys.exit(130)
