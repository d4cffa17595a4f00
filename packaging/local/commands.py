"""Running programs, waiting, and reporting progress."""
import pathlib
import shlex
import subprocess
import time
from collections.abc import Callable, Mapping

REPO = pathlib.Path(__file__).resolve().parents[2]
# In memory: a reboot clears it together with what it describes, and it is writable when the data's disk is full.
RUN = pathlib.Path("/run/cocoon-local")
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# What the servers inherit, also through sudo.
NETWORK_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR")
Word = str | pathlib.Path


class Failure(Exception):
    """Ends the command with a message for the user."""


def say(text: str) -> None:
    print(text, flush=True)


def run(*words: Word, stdin: str = "", env: Mapping[str, str] | None = None, cwd: Word = "/") -> str:
    """Returns the output. The program ends with this process, so it cannot act after our lock is released."""
    done = subprocess.run(["setpriv", "--pdeathsig=TERM", *words], input=stdin, env=env, cwd=cwd, capture_output=True, text=True,
                          errors="replace", check=False)
    if done.returncode:
        raise Failure(f"{shlex.join(map(str, words))}: {(done.stderr or done.stdout).strip()[-2000:] or f'exit {done.returncode}'}")
    return done.stdout.strip()


def succeeds(*words: Word) -> bool:
    try:
        run(*words)
    except Failure:
        return False
    return True


def wait(what: str, obstacle: Callable[[], str], seconds: float = 600) -> None:
    """Polls until obstacle() returns an empty string, and prints its result every 15 seconds."""
    begun = reported = time.monotonic()
    while reason := obstacle():
        now = time.monotonic()
        if now - begun > seconds:
            raise Failure(f"wait for {what}: timed out after {seconds:.0f} s: {reason}")
        if now - reported > 15:
            say(f"  waiting for {what} ({now - begun:.0f} s): {reason}")
            reported = now
        time.sleep(min(0.05 + (now - begun) / 10, 1))
