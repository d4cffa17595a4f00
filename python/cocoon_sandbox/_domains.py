"""Replaces a sandbox's domain list, and waits until its nodes confirm that. Everything here blocks."""
import logging
from collections.abc import Callable

from . import _specs
from ._api import Object, condition
from ._deadline import Deadline
from ._errors import ApiError, ConditionError, Timeout
from ._objects import Objects

CONFIRMED = "EgressConfirmed"  # CC_SET_CONDITION_EGRESS_CONFIRMED
_STAYS = "The set keeps the new list, which may not be in force"
# Given the current set, it returns the new spec.egress, or None for no list, and the annotations to write with it.
Decide = Callable[[Object], tuple[Object | None, Object]]
log = logging.getLogger(__package__)


def replace(objects: Objects, names: _specs.Names, deadline: Deadline) -> None:
    wanted, dropped = _specs.egress(names).get("egress"), set[str]()

    def decide(found: Object) -> tuple[Object | None, Object]:
        present = found["spec"].get("egress")
        egress = wanted and _specs.keeping_credentials(wanted, present)
        dropped.clear()
        dropped.update(_specs.secrets_of(present).keys() - _specs.secrets_of(egress).keys())
        return egress, {}
    with deadline.requesting(f"{_STAYS}; to undo that, call set_domains() with the old list"):
        written = write(objects, decide, deadline)
    if dropped:
        log.warning("%s: the credentials for %s are removed with their names; to get them back, edit spec.egress of "
                    "CocoonSet %s", deadline.what, ", ".join(sorted(dropped)), objects.set_name)
    await_confirmation(objects, written, deadline)


def write(objects: Objects, decide: Decide, deadline: Deadline) -> Object:
    """Writes only to the version that `decide` has seen, so a delayed request cannot undo a later list."""
    while True:
        found = objects.read(deadline, objects.set_path)
        egress, annotations = decide(found)
        # A merge patch without the key would keep the old names.
        spec = {"confirmEgress": True, "egress": None if egress is None else {"domains": egress.get("domains", [])}}
        metadata = {"resourceVersion": found["metadata"]["resourceVersion"], "annotations": annotations}
        try:
            return objects.patch({"metadata": metadata, "spec": spec}, deadline, objects.set_path)
        except ApiError as error:
            if error.status != 409:
                raise
        deadline.step()


def await_confirmation(objects: Objects, written: Object, deadline: Deadline) -> None:
    """Waits until the list of the version `written` is in force. Raises if waiting is useless."""
    waits_for = "the operator has not seen the list yet; check that it runs"

    def is_done(found: Object) -> bool:
        nonlocal waits_for
        generation, verdict = found["metadata"]["generation"], condition(found, CONFIRMED)
        if found["spec"].get("egress") != written["spec"].get("egress") or not found["spec"].get("confirmEgress"):
            raise ConditionError(f"{deadline.what}: another client changed the list of CocoonSet {objects.set_name} "
                                 "before this one was confirmed", "Superseded")
        if generation != found.get("status", {}).get("observedGeneration") or generation != verdict.get("observedGeneration"):
            return False
        waits_for = verdict["message"]
        if verdict["status"] == "False":
            raise ConditionError(f"{deadline.what}: {verdict['reason']}: {waits_for}. {_STAYS}", verdict["reason"])
        return bool(verdict["status"] == "True")

    try:
        objects.wait(written, is_done, deadline)
    except Timeout:
        raise Timeout(f"{deadline.what}: timed out: {waits_for}. {deadline.outcome or _STAYS}") from None
