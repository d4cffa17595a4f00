"""The cluster's limits on what the client sends. The API server may close the connection instead of refusing a large
request, which looks like an outage, so the client checks them first. Pure."""
from collections.abc import Mapping, Sized

from ._errors import FieldValueError

# etcd's default limit. The API server reports a larger object as its own failure, or stops reading it.
REQUEST_BYTES_MAX = 3 << 19
# These are in the CRDs.
DOMAINS_MAX, PORTS_MAX, CLAIM_CREDENTIALS_MAX, LABELS_MAX, LABEL_CHARS_MAX = 128, 16, 16, 64, 63
VARIABLES_MAX, VALUE_CHARS_MAX, SOURCES_MAX, NAME_CHARS_MAX = 256, 32768, 64, 253
MOUNTS_MAX = 16
IDLE_SECONDS_MIN, IDLE_SECONDS_MAX = 10, 720 * 3600
ENVIRONMENT_BYTES_MAX = 128 << 10  # of the file that a node writes in the guest
SELECTOR_CHARS_MAX = 32 << 10  # it is part of a URL


def check(what: str, value: Sized, most: int, unit: str, remedy: str = "") -> None:
    """The error never quotes the value, which may be secret."""
    if len(value) > most:
        raise FieldValueError(f"{what} has {len(value)} {unit}, and the limit is {most}{remedy and '; '}{remedy}", 422)


def check_variables(env: Mapping[str, str]) -> None:
    remedy = "write large values to a file"
    check("env", env, VARIABLES_MAX, "variables", "put the others into a ConfigMap or Secret")
    for name, value in env.items():
        check("a name in env", name, NAME_CHARS_MAX, "characters")
        check(f"env[{name!r}]", value, VALUE_CHARS_MAX, "characters", remedy)
    check("env", "".join([*env, *env.values()]).encode(errors="replace"), ENVIRONMENT_BYTES_MAX, "bytes", remedy)


def check_labels(labels: Mapping[str, str]) -> None:
    check("pod_labels", labels, LABELS_MAX, "labels")
    for key, value in labels.items():
        check(f"pod_labels[{key!r:.100}]", value, LABEL_CHARS_MAX, "characters")
