"""The routes for templates and their builds. Except for upload(), they are handlers as in `rest`."""
import contextlib
import hashlib
import json
import re
import secrets
import time
import uuid

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from ... import _specs
from ..._api import Object
from ..._build.builder import write_stream
from ..._deadline import Deadline
from ..._errors import Error
from ..._objects import CLAIM, SET, random_name
from ..._waiting import run_blocking
from . import build_driver, build_plan, build_rules, build_store, lifecycle, limits, records, snapshots, specs
from .build_rules import Rules
from .build_store import Build, Built, Outcome, Store, Stored, reference_to, split
from .call import Call
from .envd.bodies import evened, limited
from .errors import Refusal
from .options import parse
from .tasks import in_thread
from .tokens import Purpose

UPLOAD_PATH = re.compile(f"/uploads/({build_store.BUILD_ID.pattern})/(?P<hash>{build_plan.FILES_HASH})")
_DEFAULT_IMAGES = ("e2bdev/base", "e2bdev/base:latest")  # what the SDKs send for the template `base`
_FORMAT = 4  # raise it when equal inputs give a different result


def _create(call: Call, kind: str, name: str, spec: Object, seconds: int) -> Object:
    metadata = {"annotations": {_specs.CREATED_BY: f"{call.grant.account}@e2b"}}
    return call.api.create(kind, name, {**spec, **_specs.lifecycle(kind, seconds)}, secrets.token_hex(16), metadata)


def _tags(given: list[str]) -> list[str]:
    """The SDKs also accept NAME:TAG."""
    tags = list(dict.fromkeys(tag.rpartition(":")[2] for tag in given))
    if any(map(build_store.BUILD_ID.fullmatch, tags)):
        raise Refusal(400, "a tag must not have the form of a build's id")
    return tags


def _waiting(store: Store, build_id: str) -> Stored[Build]:
    if not (stored := store.build(build_id)):
        raise Refusal(404, "the build was not found; it may have expired")
    _check_waits(stored.content)
    return stored


def _check_waits(build: Build) -> None:
    if build.plan or build.outcome:
        raise Refusal(400, "the build has already started")


def _check_name_is_free(call: Call, name: str) -> None:
    """A pool would hide the build. The build would hide a snapshot with any tag, and in any case."""
    taken = (snapshots.describe(found)["snapshotID"] for found in records.labelled(call.api, Built.plural, call.allowance))
    if snapshots.find_pool(call.api, name) or any(split(each)[0] == name for each in taken):
        raise Refusal(400, f"{name} is the name of a CocoonPool or of a snapshot; choose another")


def request_build(call: Call) -> Response:
    wanted, rules = parse(build_plan.Request, call.body), build_rules.read(call.api)
    machine, name, build_id = rules.size(wanted.cpus, wanted.mebibytes), split(wanted.name)[0], str(uuid.uuid4())
    tags = _tags([*wanted.name.split(":")[1:], *wanted.tags]) or [build_store.DEFAULT_TAG]
    if len(tags) > limits.TAGS:
        raise Refusal(400, f"a build has at most {limits.TAGS} tags")
    _check_name_is_free(call, name)
    call.drivers.check_capacity(call.grant)  # before the uploads
    spec = {**rules.spec(machine.model_copy(update={"image": rules.own_image})), **lifecycle.WITHOUT_PODS}
    record = _create(call, SET, build_store.record_name(build_id), spec, limits.BUILD_RECORD_SECONDS)
    call.store.update(reference_to(record), Build(name=name, machine=machine, id=build_id, tags=tags), lambda _: {})
    return JSONResponse({"templateID": build_store.template_id(name, build_id), "buildID": build_id, "public": False,
                         "names": [name], "aliases": [name], "tags": tags}, 202)


def upload_link(call: Call, template: str, files_hash: str) -> Response:
    """Uploads arrive before the image is named, so a guest of the pool holds them."""
    stored, rules = _waiting(call.store, build_store.build_id_in(template)), build_rules.read(call.api)
    if not re.fullmatch(build_plan.FILES_HASH, files_hash):
        raise Refusal(400, "the hash of the files must have 64 hexadecimal digits")
    holder = stored.content.holder or reference_to(_create(
        call, CLAIM, random_name("e2b-uploads"), specs.from_pool(rules.pool, None, {}).spec, rules.build_seconds))

    def decide(build: Build) -> Object:
        _check_waits(build)
        if len(uploads := sorted({*build.uploads, files_hash})) > limits.BUILD_UPLOADS:
            raise Refusal(400, f"a build has at most {limits.BUILD_UPLOADS} uploads; copy a directory instead")
        return {"uploads": uploads, "holder": build.holder or holder}
    if call.store.update(stored.reference, stored.content, decide).content.holder != holder:
        call.store.delete("cocoonclaims", holder)  # the JavaScript SDK asks for all links at once
    path = f"/uploads/{stored.content.id}/{files_hash}"
    scheme = "https" if call.request.headers.get("x-forwarded-proto") == "https" else call.request.scope["scheme"]
    host, token = call.request.headers.get("host", call.domain), call.sealer.seal(call.grant, Purpose.UPLOAD, path)
    return JSONResponse({"present": False, "url": f"{scheme}://{host}{path}?token={token}"}, 201)


async def upload(request: Request, store: Store, build_id: str, files_hash: str) -> None:
    """Passes the body to the holder as it is. The URL works while its build waits and the holder exists."""
    if int(request.headers.get("content-length", "0")) > limits.BUILD_UPLOAD_BYTES:
        raise Refusal(413, f"the upload exceeds {limits.BUILD_UPLOAD_BYTES} bytes; put large files into the image")
    store.allowance.need("upload", limits.BUILD_BYTES)
    build = (await in_thread(_waiting, store, build_id)).content
    holder = await in_thread(build_driver.holder_guest, store, build,
                             Deadline("claim a guest for the uploads", limits.START_SECONDS, is_announced=False))
    try:
        await write_stream(holder, Deadline("upload", limits.BUILD_SECONDS, is_announced=False),
                           f"{build_driver.UPLOADS}/{files_hash}", evened(limited(request.stream(), limits.BUILD_UPLOAD_BYTES)))
    finally:
        holder.disconnect()


def _base(call: Call, plan: build_plan.Plan, rules: Rules, build: Build) -> tuple[build_rules.Machine, Stored[Built] | None]:
    if bool(plan.from_image) == bool(plan.from_template):
        raise Refusal(400, "a build needs either fromImage or fromTemplate")
    image = rules.own_image if plan.from_image in _DEFAULT_IMAGES else plan.from_image
    if plan.from_template and (pool := snapshots.find_pool(call.api, plan.from_template)):
        image = pool["spec"]["template"]["spec"]["agent"]["image"]
    elif plan.from_template:
        parent = _tagged(call, plan.from_template)
        return parent.content.machine, parent  # a copy of a guest cannot have another size
    return build.machine.model_copy(update={"image": rules.image(image), "was_own": image == rules.own_image}), None


def _start(call: Call, stored: Stored[Build]) -> None:
    plan, rules, store, build = parse(build_plan.Plan, call.body), build_rules.read(call.api), call.store, stored.content
    machine, base = _base(call, plan, rules, build)
    parent, inherited = base.reference if base else None, base.content.start if base and not plan.has_start else None
    if len(call.body) + len(inherited.model_dump_json().encode() if inherited else b"") > limits.PLAN_BYTES:
        raise Refusal(413, f"the steps exceed {limits.PLAN_BYTES} bytes; copy a script, and run that")
    if any(name not in build.uploads for step in build_plan.steps_of(plan, bool(parent)) for name in step.archives):
        raise Refusal(400, "the files of a COPY were not uploaded for this build")
    spec = {name: value for name, value in rules.spec(machine).items() if name not in ("idle", "checkpoints")}
    # The server does not unpack uploads, so it takes a key's word for their hashes, and only for that key's builds.
    inputs = plan.model_dump(exclude={"force": True, "steps": {"__all__": {"force", "force_upload"}}})
    request = hashlib.sha256(json.dumps([_FORMAT, inputs, spec, parent and parent.uid, call.grant.account],
                                        sort_keys=True).encode()).hexdigest()
    spec.update({"fromSnapshot": parent.name} if parent else {})
    fields: Object = {"machine": machine, "request": request, "boots": spec["agent"].get("mode") == "run", "parent": parent, "plan": plan,
                      "start": inherited, "builder": reference_to(_create(call, SET, random_name("build"), spec, rules.build_seconds))}

    def decide(now: Build) -> Object:
        _check_waits(now)
        return fields
    try:
        started = store.update(stored.reference, build, decide, _specs.lifecycle(SET, limits.BUILD_RECORD_SECONDS))
    except (Error, Refusal):
        store.delete("cocoonsets", fields["builder"])
        raise
    with contextlib.suppress(Refusal):  # the next request for its status tries again
        call.drivers.ensure(call.grant, call.api, started)


def start(call: Call, _: str, build_id: str) -> Response:
    stored = _waiting(call.store, build_id)
    try:
        call.drivers.check_capacity(call.grant)
        _start(call, stored)
    except (Error, Refusal) as error:
        # The SDKs do not try again, so the uploads go at once. A concurrent request may have started the build.
        outcome = Outcome(error=str(error), step="base")
        ended = call.store.update(stored.reference, stored.content,
                                  lambda now: None if now.plan or now.outcome else {"outcome": outcome})
        if ended.content.outcome:
            build_driver.conclude(call.store, ended, ended.content.outcome)
        raise
    return Response(status_code=202)


def _page(first: int, lines: list[str], query: build_plan.LogQuery) -> list[str]:
    """The SDKs count the lines that they get, so each one that is no longer kept needs a substitute."""
    if (missing := first - query.logs_offset) > 0:
        return ["(this line is no longer kept)"] * min(missing, query.limit)
    return lines[-missing:][:query.limit]


def _new_lines(call: Call, stored: Stored[Build], query: build_plan.LogQuery) -> list[str]:
    """Of a build that has started and is not over. The SDKs ask five times a second, so a lack of news takes longer."""
    lines: list[str] = []
    driver = call.drivers.ensure(call.grant, call.api, stored)
    if kept := stored.content.log or stored.content.outcome:
        lines = _page(kept.first, kept.lines, query)
    if not lines and not stored.content.outcome:
        call.allowance.need("log", limits.BUILD_BYTES)
        with contextlib.suppress(Error):  # the driver finds out why
            found = run_blocking(driver.read_log(query.logs_offset, query.limit))
            lines = _page(found.first, found.lines, query)
    if not lines:
        time.sleep(build_driver.POLL_SECONDS)
    return lines


def status(call: Call, template: str, build_id: str) -> Response:
    query, stored = parse(build_plan.LogQuery, call.query()), call.store.build(build_id)
    lines: list[str] = []
    reason: Object = {}
    if not stored:
        if not build_store.BUILD_ID.fullmatch(build_id) or not call.store.tagged(f"{split(template)[0]}:{build_id}"):
            raise Refusal(404, "the build was not found; it may have expired")
        state = "ready"
    elif stored.content.is_over and (outcome := stored.content.outcome):
        state, skipped = "error" if outcome.error else "ready", query.logs_offset - outcome.first
        lines = outcome.lines[skipped:skipped + query.limit] if skipped >= 0 else []
        reason = {"reason": {"message": outcome.error, "step": outcome.step}} if outcome.error else {}
    elif stored.content.plan or stored.content.outcome:
        state, lines = "building", _new_lines(call, stored, query)
    else:
        state = "waiting"
    entries = [{"timestamp": specs.time_after(0), "level": "info", "message": line} for line in lines]
    return JSONResponse({"templateID": template, "buildID": build_id, "status": state, "logs": [], "logEntries": entries,
                         **reason})


def _tagged(call: Call, template: str) -> Stored[Built]:
    if not (stored := call.store.tagged(template)):
        name, tag = split(template)
        raise Refusal(404, f"tag {tag!r:.140} does not exist for template {name!r:.140}, or its build is not ready")
    return stored


def template_of(call: Call, template: str) -> specs.Template | None:
    """For a new sandbox, with the restrictions that the pool has now. None if that is not the name of a build."""
    name, tag = split(template)
    names_a_build = build_store.BUILD_ID.fullmatch(tag) and not snapshots.is_taken_by_sdk(call.api, template)
    if not names_a_build and not call.store.is_template(name):
        return None
    stored, rules = _tagged(call, template), build_rules.read(call.api)
    fork = {"family": stored.found["status"]["setName"], **_specs.without_empty({"durationSeconds": rules.claim_seconds})}
    return specs.Template({**rules.spec(stored.content.machine), "fromSnapshot": stored.reference.name, "fork": fork},
                          stored.reference.uid)


def alias(call: Call, template: str) -> Response:
    """A snapshot does not count, because programs skip their build if its name exists."""
    name = split(template)[0]
    if not snapshots.find_pool(call.api, name) and not call.store.all(Built, name) and not _unfinished(call, name):
        raise Refusal(404, f"template {name!r:.140} was not found")
    return JSONResponse({"templateID": name, "public": False})


def _unfinished(call: Call, name: str) -> list[Stored[Build]]:
    return [each for each in call.store.all(Build, name) if each.content.builder and not each.content.is_over]


def list_tags(call: Call, template: str) -> Response:
    """A tag that no ready build has yet is listed with its unfinished one."""
    name = split(template)[0]
    tags = {tag: (each.content.id, each.found) for each in _unfinished(call, name) for tag in each.content.tags}
    built = call.store.all(Built, name)
    for tag, _, holder in sorted(((tag, number, each) for each in built for tag, number in each.content.tags.items()),
                                 key=lambda item: item[1]):
        tags[tag] = holder.content.ids[-1], holder.found
    if not tags and not built and not snapshots.find_pool(call.api, name):
        raise Refusal(404, f"template {name!r:.140} was not found")
    return JSONResponse([{"tag": tag, "buildID": build_id, "createdAt": found["metadata"]["creationTimestamp"]}
                         for tag, (build_id, found) in tags.items()])


def assign_tags(call: Call) -> Response:
    wanted = parse(build_plan.AssignTags, call.body)
    stored, tags = _tagged(call, wanted.target), _tags(wanted.tags)
    call.store.assign(stored.reference, stored.content, tags)
    return JSONResponse({"tags": tags, "buildID": stored.content.ids[-1]}, 201)


def remove_tags(call: Call) -> Response:
    wanted = parse(build_plan.RemoveTags, call.body)
    if not (built := call.store.all(Built, split(wanted.name)[0])):
        raise Refusal(404, f"template {wanted.name!r:.140} was not found")
    for each in built:
        call.store.remove(each, set(_tags(wanted.tags)))
    return Response(status_code=204)


def delete(call: Call, template: str) -> bool:
    """All builds of the template. False if it has none. The id of a snapshot has a tag, and never means builds."""
    name, store = split(template)[0], call.store
    unfinished, built = ([], []) if ":" in template else (store.all(Build, name), store.all(Built, name))
    for record in unfinished:
        build_driver.delete_guests(store, record.content)
        store.delete(Build.plural, record.reference)
    for each in built:
        store.delete(Built.plural, each.reference)
    return bool(built or any(not record.content.is_over for record in unfinished))
