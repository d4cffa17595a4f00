"""Sandboxes as E2B's API describes, filters and paginates them."""
import datetime
import heapq
import json
from collections.abc import Iterable
from urllib.parse import parse_qsl, unquote

from kubernetes.utils import parse_quantity
from starlette.responses import Response

from ..._api import Object
from ..._specs import end_of
from ..._summary import summary_of
from .limits import Allowance
from .options import Page, SandboxQuery
from .records import Entry
from .specs import ALL_TRAFFIC
from .target import ENVD_VERSION

_NEVER = datetime.datetime(9999, 1, 1, tzinfo=datetime.timezone.utc)  # the SDKs require a time


def mebibytes(quantity: object) -> int:
    """0 if it is unknown."""
    try:
        return int(min(abs(parse_quantity(quantity or 0)), 1 << 50)) >> 20
    except (ValueError, ArithmeticError):
        return 0


def _state(entry: Entry) -> str:
    return "paused" if entry.is_paused else "running"


def listed(entry: Entry, claim_deadline: datetime.datetime | None) -> Object:
    record, summary = entry.record, summary_of(entry.set)
    return {
        "sandboxID": entry.id, "templateID": record.template, "alias": record.template, "clientID": "cocoon",
        "envdVersion": ENVD_VERSION, "metadata": record.metadata, "state": _state(entry),
        "startedAt": (record.started or _NEVER).isoformat(timespec="milliseconds"),
        "endAt": min(end_of(entry.set) or _NEVER, claim_deadline or _NEVER).isoformat(),
        "cpuCount": summary.cpus or 0, "memoryMB": mebibytes(summary.memory),
        "diskSizeMB": mebibytes(entry.set["spec"]["agent"].get("storage")),
        "volumeMounts": [], "pausedRetentionSeconds": None, "expiresAt": None}


def detailed(entry: Entry, claim_deadline: datetime.datetime | None, is_public: bool) -> Object:
    record, egress = entry.record, entry.set["spec"].get("egress")
    network: Object = {"allowPublicTraffic": is_public}
    if egress is not None:
        network.update(denyOut=[ALL_TRAFFIC], allowOut=[domain["name"] for domain in egress.get("domains", [])])
    if record.host_mask:
        network.update(maskRequestHost=record.host_mask)
    return {**listed(entry, claim_deadline), "network": network, "allowInternetAccess": egress is None,
            "lifecycle": {"autoResume": record.auto_resume, "onTimeout": "pause" if record.auto_pause else "kill"}}


def matches(entry: Entry, query: SandboxQuery) -> bool:
    record = entry.record
    # The SDKs quote each key and value before they encode the pairs.
    wanted = {unquote(key): unquote(value) for key, value in parse_qsl(query.metadata, keep_blank_values=True)}
    return (wanted.items() <= record.metadata.items() and query.template in ("", record.template)
            and (not query.state or _state(entry) in query.state)
            and (not query.started_after or (record.started or _NEVER) >= query.started_after))


def page(items: Iterable[tuple[str, Object]], query: Page, allowance: Allowance) -> Response:
    """Each item comes with a unique string to sort it by. Only one page is in memory."""
    def encoded(item: Object) -> str:
        text = json.dumps(item)
        allowance.need("page", 3 * (query.limit + 1) * len(text))  # the items, their list, and its bytes
        return text
    ascends, last = query.order == "asc", query.next_token
    positioned = ((position.encode().hex(), encoded(item)) for position, item in items)
    later = (pair for pair in positioned if not last or (pair[0] > last if ascends else pair[0] < last))
    chosen = (heapq.nsmallest if ascends else heapq.nlargest)(query.limit + 1, later, key=lambda pair: pair[0])
    headers = {"X-Next-Token": chosen[-2][0]} if len(chosen) > query.limit else {}
    return Response(f"[{','.join(text for _, text in chosen[:query.limit])}]", 200, headers, "application/json")
