"""The reboot after the last step of a build. The guest erases its disk's free blocks and boots from that disk, so a
snapshot has the steps' files, and nothing else of them. Several clients may ask for it at once, and it happens once."""
import contextlib
import time

from .._deadline import Deadline
from .._errors import ApiError, BuildError, Disturbed, Timeout, excerpt
from .._notices import ORDINARY, Wait
from .._objects import Objects
from .._session import STATUS, exec_session, exit_code_of
from .._streams import MESSAGE_BYTES_MAX, STDERR
from .._waiting import offload
from .builder import Builder

OWN_KERNEL = ("an image with its own kernel is not rebooted after the steps, so root in a sandbox can find their "
              "arguments, output and deleted files; build from a plain image to prevent that")
OLD_GUEST = ("the guest cannot erase what the steps leave in its memory and free blocks, because it comes from a node "
             "of 0.8.0 or earlier; upgrade the nodes, and build again")
_REBOOTS_ITSELF = "client.cocoonstack.io/reboots-itself"  # CC_KEY_REBOOTS_ITSELF; or each build would fire an alert
_PROGRAM = "/.cocoon/cocoon-guest"
_UNKNOWN_VERB, _NOT_ERASED = 2, 81  # CG_EXIT_USAGE and CG_EXIT_NOT_ERASED
_POLL_SECONDS, _CALL_SECONDS = 0.3, 30


async def is_plain(builder: Builder) -> bool:
    """Whether cocoon-guest is the guest's init."""
    with contextlib.suppress(FileNotFoundError):
        return bool(await builder.stat(_PROGRAM, user=0))
    return False


def _call(objects: Objects, words: list[str], deadline: Deadline) -> tuple[int, bytes]:
    """Returns the exit code and standard error. Only an exec of the node reaches the verbs of a guest's init."""
    kept = {STDERR: b"", STATUS: b""}
    with contextlib.closing(exec_session(objects, [_PROGRAM, *words], deadline)) as session:
        while not session.has_ended:
            session.wait(deadline.step())
            for channel, data in session.exchange():
                if channel in kept:
                    kept[channel] = (kept[channel] + data)[:MESSAGE_BYTES_MAX]
    return exit_code_of(deadline.what, kept[STATUS]), kept[STDERR]


def _await_verb(objects: Objects, words: list[str], deadline: Deadline) -> bool:
    """Repeats `renew` with those words until it succeeds. False if the guest is too old for it."""
    while True:
        attempt = Deadline(deadline.what, min(deadline.step(), _CALL_SECONDS), is_announced=False)
        try:
            code, errors = _call(objects, ["renew", *words], attempt)
        except (Disturbed, ApiError, Timeout) as error:
            objects.await_retry(error, deadline)
            continue
        if code in (0, _UNKNOWN_VERB):
            return code == 0
        if code == _NOT_ERASED:
            raise BuildError(f"{deadline.what}: reboot after the steps: {excerpt(errors)}")
        time.sleep(_POLL_SECONDS)


async def is_too_old(builder: Builder, deadline: Deadline) -> bool:
    """Whether the guest is_plain(), and renew() would return False."""
    return await is_plain(builder) and not await offload(lambda: _await_verb(builder.objects, ["check"], deadline), deadline)


def _await_boot(objects: Objects, is_idle: bool, deadline: Deadline) -> bool:
    objects.patch({"metadata": {"annotations": {_REBOOTS_ITSELF: "true"}}}, deadline)
    with deadline.waiting(Wait("Rebooting", "the guest reboots after the last step", ORDINARY)):
        return _await_verb(objects, ["idle"] if is_idle else [], deadline)


async def renew(builder: Builder, is_idle: bool, deadline: Deadline) -> bool:
    """For a guest that is_plain(). Returns when it is Ready again, or False at once if it is too old. One that `is_idle`
    starts no command afterwards, so each sandbox starts its own."""
    objects = builder.objects
    builder.close()
    if not await offload(lambda: _await_boot(objects, is_idle, deadline), deadline):
        return False
    await offload(lambda: objects.await_ready(objects.read(deadline), deadline, has_state=True), deadline)
    return True
