"""Names the state after each step of a stage, and decides which of those states are worth a snapshot. Pure.

As in BuildKit, a step counts by its instruction, arguments and files, and by all that precedes it. Files from another
stage count in two ways, so a state has two keys. The key by their content needs that stage to run. The key by that
stage's definition does not, but differs whenever the stage does."""
import dataclasses
import hashlib
import json
import re
from collections.abc import Callable, Sequence

from .._api import Object
from .steps import NOTHING, Step

_FORMAT = 2  # raise it when equal steps leave a different state
_ARCHIVE_NAME = re.compile("([0-9a-f]{64})")
_SHARE = 1 / 8  # of the steps' time, which keeping them may add
_FIRST_COST_SECONDS = 0.5


def _hashed(*parts: object) -> str:
    """It fits into the value of a label."""
    return hashlib.sha224(json.dumps(parts, sort_keys=True).encode()).hexdigest()


@dataclasses.dataclass(frozen=True)
class Inputs:
    """What the names in a spec have meant for a guest, as digests from its set's status. No value of a Secret enters
    them. Both are empty if the cluster does not report them."""
    images: str = ""
    variables: str = ""


def root_key(spec: Object, inputs: Inputs) -> str | None:
    """Of a guest that has just started. None if the inputs do not determine its state, as for a clone of a snapshot."""
    is_known = inputs.images and spec["agent"].get("mode") == "run" and not spec.get("fromSnapshot")
    return _hashed(_FORMAT, spec, inputs.images, inputs.variables) if is_known else None


def build_key(last: str, choices: object) -> str:
    """Of a finished build. `last` is the key after its last step, and `choices` has what counts besides its steps."""
    return _hashed(last, choices)


def keys_after(first: str, steps: Sequence[Step], digest_of: Callable[[str], str]) -> list[str]:
    """`first`, and the key after each step. `digest_of` gives what counts of an archive, whose name does not."""
    keys = [first]
    for step in steps:
        digests = {name: [digest_of(name)] for name in step.archives}
        meaning = [digests.get(piece, piece) for piece in _ARCHIVE_NAME.split(step.meaning or step.code)]
        keys.append(keys[-1] if step.code == NOTHING else _hashed(keys[-1], meaning))
    return keys


@dataclasses.dataclass(frozen=True)
class Prefix:
    """The state after some steps. `seconds` is how long they took."""
    definition: str
    content: str
    seconds: float


@dataclasses.dataclass
class Thrift:
    """The account of one build, in seconds. The last snapshot's cost predicts that of the next."""
    worked: float = 0
    _spent: float = 0
    _cost: float = _FIRST_COST_SECONDS

    def is_worth_keeping(self, unsaved: float) -> bool:
        """`unsaved` is what the steps since the last kept one took. Starting from a snapshot costs about as much as
        taking it."""
        return unsaved > 2 * self._cost and self._spent + self._cost <= _SHARE * self.worked

    def note_cost(self, seconds: float) -> None:
        self._spent, self._cost = self._spent + seconds, seconds
