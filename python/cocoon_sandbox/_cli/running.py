"""What the scripts share with the plugin: its common flags, its messages and its exit codes."""
import argparse
import contextlib
import json
import logging
import os
import signal
import sys
import tempfile
from collections.abc import Callable, Iterator

from .._errors import Error, Timeout, printable

FAILED, TIMED_OUT = 1, 3  # argparse exits with 2


def parser_for(command: str, description: str, timeout: str) -> argparse.ArgumentParser:
    """`timeout` is the default of --timeout."""
    parser = argparse.ArgumentParser(prog=f"kubectl cocoon {command}", description=description, allow_abbrev=False)
    common = parser.add_argument_group("common flags")
    common.add_argument("-n", "--namespace", metavar="NAME", help="default: that of the context")
    common.add_argument("--timeout", default=timeout, metavar="DURATION", type=lambda text: "7d" if text == "0" else text,
                        help=f"such as 90s or 1h30m (default {timeout}; 0 is one week)")
    common.add_argument("--kubeconfig", metavar="FILE", help="as in kubectl")
    common.add_argument("--context", metavar="NAME", help="as in kubectl")
    return parser


def pair(text: str) -> tuple[str, str]:
    """The type of a flag whose value is KEY=VALUE."""
    key, has_value, value = text.partition("=")
    if not key or not has_value:
        raise argparse.ArgumentTypeError("write it as KEY=VALUE")
    return key, value


@contextlib.contextmanager
def _choosing(kubeconfig: str | None, context: str | None) -> Iterator[None]:
    """The client merges the files of KUBECONFIG as kubectl does, so the first file's current context wins."""
    files = os.path.expanduser(kubeconfig) if kubeconfig else os.environ.get("KUBECONFIG")
    with tempfile.NamedTemporaryFile("w", prefix="cocoon-context-", delete_on_close=False) as chosen:
        json.dump({"current-context": context}, chosen)
        chosen.close()
        if context:
            files = os.pathsep.join([chosen.name, files or os.path.expanduser("~/.kube/config")])
        if files:
            os.environ["KUBECONFIG"] = files
        yield


def run(parser: argparse.ArgumentParser, command: Callable[[argparse.Namespace], None]) -> int:
    """Parses the arguments, calls `command`, and returns the exit code. SIGTERM and SIGHUP clean up as Ctrl-C does."""
    options, interrupt = parser.parse_intermixed_args(), int(signal.SIGINT)

    def stop(number: int, _frame: object) -> None:
        nonlocal interrupt
        interrupt = number
        raise KeyboardInterrupt
    for number in (each for each in signal.Signals if each.name in ("SIGTERM", "SIGHUP")):
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, stop)
    logging.basicConfig(format="Warning: %(message)s")
    logging.getLogger("urllib3").setLevel(logging.ERROR)
    try:
        with _choosing(options.kubeconfig, options.context):
            command(options)
            sys.stdout.flush()
    except KeyboardInterrupt:
        print("error: interrupted", file=sys.stderr)
        return 128 + interrupt
    except BrokenPipeError:  # as after `| head`. Python would fail again when it flushes at its exit
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return FAILED
    except (Error, ValueError, OSError) as error:
        print(f"error: {printable(str(error))}", file=sys.stderr)
        return TIMED_OUT if isinstance(error, Timeout) else FAILED
    return 0
