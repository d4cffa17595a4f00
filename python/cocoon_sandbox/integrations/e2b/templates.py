"""The list of a namespace's templates, as `e2b template list` asks for it. It blocks."""
import uuid

from starlette.responses import JSONResponse, Response

from ..._api import GROUP, Object
from ..._summary import size_of
from . import build_rules, records, snapshots
from .build_store import DEFAULT_TAG, Build, Built, Content, Stored
from .call import Call
from .target import ENVD_VERSION
from .views import mebibytes

_POOL_NAME = f"{GROUP}/pool-name"  # CC_KEY_POOL_NAME
_ROW_BYTES = 4096  # a row as an object and as JSON
_NO_BUILD = str(uuid.UUID(int=0))


def _row(name: str, found: Object, agent: Object, **fields: object) -> Object:
    (cpus, memory), created = size_of(agent), found["metadata"]["creationTimestamp"]
    return {"templateID": name, "names": [name], "aliases": [name], "public": False, "envdVersion": ENVD_VERSION,
            "cpuCount": cpus or 0, "memoryMB": mebibytes(memory), "diskSizeMB": mebibytes(agent.get("storage")),
            "buildID": _NO_BUILD, "buildStatus": "ready", "buildCount": 0, "createdAt": created, "updatedAt": created,
            "createdBy": None, "lastSpawnedAt": None, "spawnCount": 0, **fields}


def _row_of_build[C: Content](stored: Stored[C], spec: Object, build_id: str, status: str) -> Object:
    machine = stored.content.machine
    return _row(stored.content.name, stored.found, spec.get("agent", {}), buildID=build_id, buildStatus=status,
                cpuCount=machine.cpus, memoryMB=machine.mebibytes)


def _built(call: Call) -> dict[str, Object]:
    """A template is shown with the build that has the default tag, or else with its newest."""
    ranked: dict[str, list[tuple[int, str, Object]]] = {}
    for count, stored in enumerate(call.store.every(Built), 1):
        call.allowance.need("builds", count * _ROW_BYTES)
        spec = stored.found.get("status", {}).get("forkTemplate", {}).get("spec", {})
        row = _row_of_build(stored, spec, stored.content.ids[-1], "ready")
        ranked.setdefault(stored.content.name, []).append((stored.content.tags.get(DEFAULT_TAG, 0), row["createdAt"], row))
    return {name: {**max(builds, key=lambda build: build[:2])[2], "buildCount": len(builds),
                   "createdAt": min(build[1] for build in builds), "updatedAt": max(build[1] for build in builds)}
            for name, builds in ranked.items()}


def _building(call: Call) -> dict[str, Object]:
    rows = {}
    for stored in call.store.every(Build):
        if stored.content.builder and not stored.content.is_over:
            rows[stored.content.name] = _row_of_build(stored, stored.found["spec"], stored.content.id, "building")
            call.allowance.need("unfinished builds", len(rows) * _ROW_BYTES)
    return rows


def _pools(call: Call) -> dict[str, Object]:
    """A key may not list pools. So these are the default pool, and those that a warm or claimed guest names."""
    names, rows = {build_rules.POOL}, {}
    for found in records.selected(call.api, "cocoonsets", _POOL_NAME, call.allowance):
        names.add(found["metadata"]["labels"][_POOL_NAME])
        call.allowance.need("pools", len(names) * _ROW_BYTES)
    for name in names:
        if pool := snapshots.find_pool(call.api, name):
            rows[name] = _row(name, pool, pool["spec"]["template"]["spec"]["agent"])
    return rows


def list_all(call: Call) -> Response:
    """The key alone chooses the namespace, so the parameter teamID is ignored. A pool hides a build, as for create()."""
    rows = {**_building(call), **_built(call), **_pools(call)}
    return JSONResponse([rows[name] for name in sorted(rows)])
