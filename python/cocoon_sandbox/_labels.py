"""The labels of claims, sets and snapshots, by which users select them. They never reach a pod. Pure."""
import re
from collections.abc import Mapping
from urllib.parse import urlencode

from . import _limits, _values
from ._api import Object
from ._errors import validating_fields
from ._values import Variables

Selector = Variables | str
# Marks the sets that this client has created.
MANAGED_BY, MANAGER = "app.kubernetes.io/managed-by", "cocoon-sandbox"
# The operator reads the last two; see op_status_omits_ready().
_RESERVED = re.compile(r"([^/]*\.)?cocoonstack\.io/.*|app\.kubernetes\.io/managed-by|kustomize\.toolkit\.fluxcd\.io/name")
_WORD = r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_KEY = re.compile(rf"((?=[^/]{{1,253}}/)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?{_WORD}")
_FORM = "up to 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"


def _pairs(given: Variables | None) -> dict[str, str]:
    found = _values.strings("labels", given)
    _limits.check("labels", found, _limits.LABELS_MAX, "labels")
    for key, value in found.items():
        if not _KEY.fullmatch(key):
            raise ValueError(f"labels: {key!r:.100} is not a label's key, which has {_FORM}, after an optional DOMAIN/")
        if value and not re.fullmatch(_WORD, value):
            raise ValueError(f"labels[{key!r}] must have {_FORM}, not {value!r:.100}")
    return found


@validating_fields()
def checked(given: Variables | None) -> dict[str, str]:
    """Returns the argument `labels` of a new object."""
    found = _pairs(given)
    for key in filter(_RESERVED.fullmatch, found):
        raise ValueError(f"labels: the key {key} is reserved, because Cocoon reads it; choose another")
    return found


@validating_fields()
def query(selector: Selector | None) -> str:
    """Returns the query of a list request, with its "?". Callers often delete what they find, so a selector that has
    lost a condition, or has none, is refused."""
    if selector is None:
        return ""
    if isinstance(selector, Mapping) and any(value is None for value in selector.values()):
        raise ValueError('labels: a value is None; to select any value of a key, pass the key as a string, as in "run"')
    text = selector if isinstance(selector, str) else ",".join(map("=".join, _pairs(selector).items()))
    if not text.strip():
        raise ValueError('labels is empty; pass {"run": "17"} or "run=17,attempt!=3", or leave it out to list all')
    _limits.check("labels", text, _limits.SELECTOR_CHARS_MAX, "characters")
    return "?" + urlencode({"labelSelector": text})


def of(found: Object) -> dict[str, str]:
    """Returns the labels of an object without those of Cocoon."""
    return {key: value for key, value in found["metadata"].get("labels", {}).items() if not _RESERVED.fullmatch(key)}


def for_forks(labels: Object) -> dict[str, str]:
    """Returns the annotation by which forks inherit those of the labels that a user gave."""
    keys = [key for key in labels if not _RESERVED.fullmatch(key)]
    return {"sandbox.cocoonstack.io/labels": ",".join(keys)} if keys else {}  # CC_KEY_INHERITED_LABELS
