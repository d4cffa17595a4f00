"""Gives a build the name that create() takes. A name is a label of the snapshot, so one build can have several, and
a name moves in one write: the snapshot with the highest number has it. Everything here blocks."""
import contextlib

from .._api import Api
from .._deadline import Deadline
from .._errors import ApiError, BuildError, validating_fields
from .._snapshots import BUILD_NAME, DNS_LABEL, build_number, builds_named


@validating_fields()
def checked(name: object) -> str:
    if not isinstance(name, str) or not DNS_LABEL.fullmatch(name):
        raise ValueError(f"{name!r:.100} is not a name for a build: use up to 63 lower-case letters, digits and -, without "
                         'a registry or a tag, as in "app-dev"')
    return name


def check_is_free(api: Api, name: str, deadline: Deadline) -> None:
    """A CocoonSnapshot of that very name would hide the build."""
    if api.get(f"cocoonsnapshots?fieldSelector=metadata.name%3D{name}", deadline)["items"]:
        raise BuildError(f"{deadline.what}: the name {name} is that of a CocoonSnapshot; choose another, or delete that")


def assign(api: Api, name: str, snapshot: str, deadline: Deadline) -> None:
    label, earlier = BUILD_NAME + name, builds_named(api, name, deadline)
    number = max((build_number(found, name) or 0 for found in earlier), default=0) + 1
    api.patch(f"cocoonsnapshots/{snapshot}", {"metadata": {"labels": {label: str(number)}}}, deadline)
    for metadata in (found["metadata"] for found in earlier if found["metadata"]["name"] != snapshot):
        with contextlib.suppress(ApiError):  # it is gone, or another client has just given it the name again
            patch = {"metadata": {"resourceVersion": metadata["resourceVersion"], "labels": {label: None}}}
            api.patch(f"cocoonsnapshots/{metadata['name']}", patch, deadline)
