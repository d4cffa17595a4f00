"""The REST routes. Each handler runs in a thread of its own, after the key has been checked, and with its rights."""
import concurrent.futures
import dataclasses
import re
from collections.abc import Callable

from starlette.responses import JSONResponse, Response
from starlette.routing import compile_path

from ..._api import Object
from ..._errors import Error
from . import build_routes, build_store, lifecycle, limits, options, records, snapshots, specs, templates, views
from .call import Call
from .errors import Refusal, not_supported, refusal_of
from .options import parse
from .records import Entry, Record


def _manifest(call: Call, wanted: options.Create, names: list[str] | None) -> tuple[specs.Manifest, bool]:
    """From the pool of that name, or else the build, or else the snapshot. Also whether its ports may be public."""
    pool = snapshots.find_pool(call.api, wanted.template)
    if not pool and (built := build_routes.template_of(call, wanted.template)):
        call.allowance.need("template", 2 * records.memory_of(built.spec))
        manifest = specs.set_from(snapshots.with_new_deadline(call.api, built.spec), names, wanted.env_vars)
        return dataclasses.replace(manifest, snapshot_uid=built.snapshot_uid), True
    template = pool or snapshots.find_snapshot(call.api, wanted.template)
    call.allowance.need("template", 2 * records.memory_of(template))  # and the set that it becomes
    if pool:
        return specs.from_pool(pool, names, wanted.env_vars), True
    if build_store.LABEL in template["metadata"].get("labels", {}):
        raise Refusal(403, f"CocoonSnapshot {template['metadata']['name']} belongs to a build; use its template's name")
    manifest = specs.set_from(snapshots.with_new_deadline(call.api, snapshots.template_of(template)), names, wanted.env_vars)
    return dataclasses.replace(manifest, snapshot_uid=template["metadata"]["uid"]), snapshots.had_public_source(call.api, template, call.sealer)


def create(call: Call) -> Response:
    wanted = parse(options.Create, call.body)
    if "idempotency-key" in call.request.headers:
        raise not_supported("an idempotency key", "put it into the metadata, and list by that before you retry", 400)
    names, sandbox_id = specs.allowed_names(wanted), call.sealer.new_id(call.api.namespace)
    manifest, is_public = _manifest(call, wanted, names)
    record = Record(template=wanted.template, timeout=wanted.timeout, metadata=wanted.metadata,
                    auto_pause=wanted.auto_pause, auto_resume=wanted.auto_resume.enabled,
                    host_mask=wanted.network.mask_request_host)
    # Older SDKs send true unless the user says otherwise, so true cannot open the copy of a private sandbox.
    is_public = is_public and wanted.network.allow_public_traffic
    return JSONResponse(call.start(sandbox_id, manifest, record, is_public), 201)


def list_sandboxes(call: Call) -> Response:
    query = parse(options.SandboxQuery, call.query())
    entries = (records.entry_of(call.api, found) for found in records.labelled(call.api, "cocoonsets", call.allowance))
    deadlines = records.claim_deadlines(call.api, call.allowance)
    items = (views.listed(entry, deadlines.get(entry.uid))
             for entry in entries if entry and views.matches(entry, query))
    return views.page(((item["startedAt"] + item["sandboxID"], item) for item in items), query, call.allowance)


def get(call: Call, sandbox: Entry) -> Response:
    return JSONResponse(call.describe(sandbox))


def kill(_: Call, sandbox: Entry) -> Response:
    lifecycle.kill(sandbox)
    return Response(status_code=204)


def set_timeout(call: Call, sandbox: Entry) -> Response:
    lifecycle.set_timeout(sandbox, parse(options.SetTimeout, call.body).timeout)
    return Response(status_code=204)


def update_network(call: Call, sandbox: Entry) -> Response:
    if not call.body:
        raise Refusal(400, "the request has no body; send {} to allow all that the sandbox's template allows")
    lifecycle.set_names(sandbox, specs.allowed_names(parse(options.NetworkUpdate, call.body)))
    return Response(status_code=204)


def pause(call: Call, sandbox: Entry) -> Response:
    parse(options.Options, call.body)
    lifecycle.pause(sandbox)
    if sandbox.is_paused:
        raise Refusal(409, "the sandbox is already paused")
    return Response(status_code=204)


def connect(call: Call, sandbox: Entry) -> Response:
    wanted = parse(options.Resume, call.body)
    connected = lifecycle.connect(sandbox, wanted.timeout, call.is_waiting, reboots=not wanted.memory)
    return JSONResponse(call.describe(connected), 201 if sandbox.is_paused else 200)


def fork(call: Call, sandbox: Entry) -> Response:
    wanted = parse(options.Fork, call.body)
    record, is_public = sandbox.record.model_copy(update={"timeout": wanted.timeout}), sandbox.is_public(call.sealer)

    def start(manifest: specs.Manifest) -> Object:
        try:
            return {"sandbox": call.start(call.sealer.new_id(call.api.namespace), manifest, record, is_public)}
        except (Error, Refusal) as error:
            refusal = refusal_of(error)
            return {"error": {"code": refusal.status, "message": str(refusal)}}
    call.allowance.need("forks", wanted.count * (limits.REQUEST_BYTES // 4 + 2 * records.memory_of(sandbox.set)))
    with snapshots.fork_template(sandbox) as template, concurrent.futures.ThreadPoolExecutor(wanted.count) as threads:
        manifest = dataclasses.replace(specs.set_from(template), widest=records.widest_egress(sandbox.set))
        return JSONResponse(list(threads.map(start, [manifest] * wanted.count)), 201)


def take_snapshot(call: Call, sandbox: Entry) -> Response:
    name = parse(options.Snapshot, call.body).name
    if name and call.store.is_template(build_store.split(name)[0]):
        raise Refusal(409, f"{name} is the name of a built template; choose another")
    taken = snapshots.take(sandbox, name, call.sealer)
    return JSONResponse(snapshots.describe(taken), 201)


def list_snapshots(call: Call) -> Response:
    query = parse(options.SnapshotQuery, call.query())

    def matches(found: Object) -> bool:
        metadata = found["metadata"]
        return (found.get("status", {}).get("phase") == "Ready"
                and query.sandbox_id in ("", metadata["labels"][records.ID_LABEL])
                and (not query.name or snapshots.object_name(query.name) == metadata["name"]))
    wanted = filter(matches, records.labelled(call.api, "cocoonsnapshots", call.allowance))
    return views.page(((found["metadata"]["creationTimestamp"] + found["metadata"]["name"], snapshots.describe(found))
                       for found in wanted), query, call.allowance)


def delete_template(call: Call, name: str) -> Response:
    if not build_routes.delete(call, name):
        snapshots.delete(call.api, name)
    return Response(status_code=204)


# Paths are without the prefix of a version, such as /v2. A handler gets {sandbox} as an Entry of the key's namespace.
ROUTES: list[tuple[str, str, Callable[..., Response]]] = [
    ("POST", "/sandboxes", create),
    ("GET", "/sandboxes", list_sandboxes),
    ("GET", "/sandboxes/{sandbox}", get),
    ("DELETE", "/sandboxes/{sandbox}", kill),
    ("POST", "/sandboxes/{sandbox}/timeout", set_timeout),
    ("PUT", "/sandboxes/{sandbox}/network", update_network),
    ("POST", "/sandboxes/{sandbox}/pause", pause),
    ("POST", "/sandboxes/{sandbox}/connect", connect),
    ("POST", "/sandboxes/{sandbox}/fork", fork),
    ("POST", "/sandboxes/{sandbox}/snapshots", take_snapshot),
    ("GET", "/snapshots", list_snapshots),
    ("GET", "/templates", templates.list_all),
    ("POST", "/templates", build_routes.request_build),
    ("GET", "/templates/aliases/{name}", build_routes.alias),
    ("GET", "/templates/{name}/files/{hash}", build_routes.upload_link),
    ("POST", "/templates/{name}/builds/{build}", build_routes.start),
    ("GET", "/templates/{name}/builds/{build}/status", build_routes.status),
    ("GET", "/templates/{name}/tags", build_routes.list_tags),
    ("POST", "/templates/tags", build_routes.assign_tags),
    ("DELETE", "/templates/tags", build_routes.remove_tags),
    ("DELETE", "/templates/{name:path}", delete_template)]
_PATTERNS = {path: compile_path(path)[0] for _, path, _ in ROUTES}
_NOT_NAMES = ("/sandboxes/metrics",)
# By a segment of the path.
_LACKING = {
    "templates": ("this route for templates", "use exists() or get_tags(), or `kubectl get cocoonpools,cocoonsnapshots`"),
    "volumes": ("a volume", "put the files into the image or a snapshot"),
    "secrets": ("E2B's store of secrets", options.USE_CREDENTIAL),
    "metrics": ("this route for metrics", "use `kubectl top pod`"),
    "logs": ("this route for logs", "use `kubectl logs`"),
    "paused-retention": ("a retention time", "set maxClaimDuration in the CocoonPool")}


def respond(call: Call) -> Response:
    path = re.sub("^/v[23]/", "/", call.request.scope["path"])
    for method, route, handler in ROUTES:
        if method == call.request.method and path not in _NOT_NAMES and (found := _PATTERNS[route].match(path)):
            if "sandbox" in found.groupdict():
                entry = records.find(call.api, found["sandbox"])
                call.allowance.need("set", records.memory_of(entry.set))
                return handler(call, entry)
            return handler(call, *found.groups())
    for segment in path.split("/"):
        if segment in _LACKING:
            raise not_supported(*_LACKING[segment])
    raise not_supported(f"{call.request.method} {path:.100}", "use a supported version of the SDK, or `kubectl cocoon`")
