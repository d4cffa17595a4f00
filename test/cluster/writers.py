"""The table of who may write which field, label and annotation."""
import collections

from cluster import REPO

TABLE = REPO / "libcocoon-common/meta/writers.txt"
Row = collections.namedtuple("Row", "kind place key writer users", defaults=[""])
ROWS = [Row(*line.split()) for line in TABLE.read_text().splitlines() if line and not line.startswith("#")]
PREFIXES = sorted({row.key.split("/")[0] + "/" for row in ROWS if "cocoonstack.io/" in row.key})


def keys_of(kind):
    """The kind's labels and annotations, and for each prefix one that a later release might add."""
    listed = [row._replace(key=row.key + "x") if row.key.endswith("/") else row
              for row in ROWS if row.kind == kind and row.place != "field"]
    return listed + [Row(kind, place, prefix + "added-later", "operator", "" if kind == "Pod" else "remove")
                     for place in ("label", "annotation") for prefix in PREFIXES
                     if (kind, place, prefix) not in {row[:3] for row in ROWS}]


def setting(row, value):
    """A merge patch; None removes the key."""
    return {"metadata": {row.place + "s": {row.key: value}}}
