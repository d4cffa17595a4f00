"""The bodies of E2B's template requests, and the steps that they mean. Pure: only the guest expands or unpacks."""
import posixpath
import re
from typing import Annotated, Any

from pydantic import BaseModel, Field, model_validator

from ..._build import steps
from ..._build.plan import Image
from ..._build.steps import Step, expanded, literal
from . import limits
from .errors import Refusal, not_supported
from .options import Options

NAME, TAG = "[A-Za-z0-9_][-A-Za-z0-9_.]{0,127}", "[-A-Za-z0-9_.]{1,128}"
FILES_HASH = "[0-9a-f]{64}"
Text = Annotated[str, Field(pattern=r"^[^\x00]*$")]
Tags = Annotated[list[Annotated[str, Field(pattern=f"^({NAME}:)?{TAG}$")]], Field(max_length=limits.TAGS)]

# E2B gives each script to a login shell. /etc/profile replaces PATH, so that of ENV is put in front again.
_SHELL = ["/bin/sh", "-c", """[ -x /bin/bash ] || exec /bin/sh -c "$1"
COCOON_PATH=$PATH exec /bin/bash -l -c '[ "$PATH" = "$COCOON_PATH" ] || PATH=$COCOON_PATH:$PATH; unset COCOON_PATH; '"$1"
""", "sh"]
# Images differ in their programs for accounts, and some have none.
_ADD_ACCOUNT = """account=${account%%:*} id=1000 shell=/bin/sh
touch /etc/passwd /etc/group
if [ -n "$(printf %s "$account" | tr -d 0-9)" ] && ! cut -d : -f 1 /etc/passwd | grep -qxF "$account"; then
    while grep -q "^[^:]*:[^:]*:$id:" /etc/passwd /etc/group; do id=$((id + 1)); done
    [ ! -x /bin/bash ] || shell=/bin/bash
    echo "$account:x:$id:$id::/home/$account:$shell" >>/etc/passwd
    echo "$account:x:$id:" >>/etc/group
    [ ! -e /etc/shadow ] || echo "$account:*:1::::::" >>/etc/shadow
    mkdir -p "/home/$account"
    [ ! -d /etc/skel ] || cp -R /etc/skel/. "/home/$account"
    chown -R "$id:$id" "/home/$account" || echo "Warning: $account does not own its home directory"
fi"""
# Installs the missing tools with apk or apt. If that fails, the build logs a warning and continues without them.
_PREPARE = f"""missing=
for tool in $tools; do command -v "${{tool%%=*}}" >/dev/null || missing="$missing ${{tool#*=}}"; done
[ -z "$missing" ] || as 0 /bin/sh -c 'if command -v apk >/dev/null; then apk add --no-cache "$@"; else apt-get -q update &&
    DEBIAN_FRONTEND=noninteractive apt-get -q -y --no-install-recommends install "$@"; fi' sh ca-certificates $missing ||
    echo "Warning: the build continues without$missing"
account=user
{_ADD_ACCOUNT}
mkdir -p /etc/sudoers.d /home/user
rm -f /etc/sudoers.d/user
printf 'user ALL=(ALL:ALL) NOPASSWD: ALL\\nDefaults !fqdn\\n' >/etc/sudoers.d/user
chmod 440 /etc/sudoers.d/user
{steps.user(literal("user"))}
{steps.workdir(literal("/home/user"))}"""


class BuildOptions(Options):
    @model_validator(mode="before")
    @classmethod
    def _without_defaults(cls, given: Any) -> Any:
        """Unlike a sandbox, a build has a size."""
        if not isinstance(given, dict):
            return given
        if given.get("fromImageRegistry"):
            raise not_supported("a registry login in a build", "give the hosts a login for that registry", 400)
        return {name: value for name, value in given.items() if value is not None}


class Request(BuildOptions):
    name: str = Field(pattern=f"^{NAME}(:{TAG})?$")
    tags: Tags = []
    cpus: int | None = Field(default=None, alias="cpuCount", ge=1)
    mebibytes: int | None = Field(default=None, alias="memoryMB", ge=1)


class Instruction(BuildOptions):
    type: str = Field(max_length=32)
    args: list[Text] = []
    files_hash: str = Field(default="", pattern=f"^({FILES_HASH})?$")
    force: bool = False
    force_upload: bool = False  # every file is uploaded anyway
    # The TypeScript SDK also sends how it has made the archive.
    resolve_symlinks: bool = False
    gzip: bool = True


class Plan(BuildOptions):
    from_image: str = Field(default="", max_length=512)
    from_template: str = Field(default="", max_length=300)
    steps: list[Instruction] = Field(default=[], max_length=limits.BUILD_STEPS)
    start_cmd: Text = ""
    ready_cmd: Text = ""
    force: bool = False

    @property
    def has_start(self) -> bool:
        return bool(self.start_cmd or self.ready_cmd)


class Start(BaseModel):
    """The start and ready commands of a template. As at E2B, a build from it runs them again unless it has either, with
    the USER, WORKDIR and ENV that they had at first. Those are in the first `records` of the guest's image."""
    command: str = ""
    ready: str = ""
    records: int

    def step(self, first: Image, present: Image) -> Step:
        context = steps.other_context(first.user, first.workdir, first.variables, present.variables)
        return steps.start(_SHELL, self.command, self.ready, context)


class AssignTags(BuildOptions):
    target: str = Field(max_length=300)
    tags: Tags


class RemoveTags(BuildOptions):
    name: str = Field(max_length=300)
    tags: Tags


class LogQuery(BuildOptions):
    logs_offset: int = Field(default=0, ge=0, lt=1 << 31)
    limit: int = Field(default=100, ge=0, le=100)


def _source(pattern: str) -> str:
    """The archive has only what matches. So for a wildcard, the directory before it is copied."""
    fixed, *rest = re.split(r"[*?[{]", posixpath.normpath(pattern), maxsplit=1)
    return (posixpath.dirname(fixed) or ".") if rest else fixed


def _code(instruction: Instruction) -> str | None:
    match instruction.type, instruction.args:
        case "RUN", [script, *user] if len(user) <= 1:
            return f"{steps.run([*_SHELL, script], ''.join(user))}\n{steps.END_PROCESSES}"
        case "ENV", pairs if pairs and len(pairs) % 2 == 0 and all(name and "=" not in name for name in pairs[::2]):
            return "\n".join(steps.variable(name, expanded(value))
                             for name, value in zip(pairs[::2], pairs[1::2], strict=True))
        case "USER", [name] if name:
            return f"account={expanded(name)}\n{_ADD_ACCOUNT}\n{steps.user(expanded(name))}"
        case "WORKDIR", [path] if path:
            return steps.workdir(expanded(path))
        case "COPY", [pattern, destination, *rest] if len(rest) <= 2 and instruction.files_hash:
            owner, mode = [*rest, "", ""][:2]
            if re.fullmatch("([0-7]{3,4})?", mode) and _source(pattern).split("/")[0] not in ("", ".."):
                source = steps.from_upload(instruction.files_hash, _source(pattern), _source(pattern) != posixpath.normpath(pattern))
                return steps.copy([source], expanded(destination), expanded(owner), mode)
    return None


def steps_of(plan: Plan, is_from_build: bool) -> list[Step]:
    """Returns the plan's steps, with the image's preparation before them, and systemd and any start command after
    them. An inherited start command is only a title, since it runs again only after a reboot."""
    tools = "sudo curl git" + (" ss=iproute2" if "ss -" in plan.ready_cmd else "")  # the SDKs' wait for a port
    found = [Step("the preparation of the image", steps.UNLINK_INIT if is_from_build else f"tools='{tools}'\n{_PREPARE}")]
    for number, instruction in enumerate(plan.steps, 1):
        if (code := _code(instruction)) is None:
            raise Refusal(400, f"step {number}: {instruction.type} with these arguments is not supported; a step is RUN, "
                               "ENV, USER, WORKDIR, or COPY of a relative path with an octal mode")
        archives = (instruction.files_hash,) if instruction.type == "COPY" else ()
        found.append(Step(" ".join([instruction.type, *instruction.args]), code, archives))
    found.append(steps.systemd(is_required=False))
    if plan.has_start:
        found.append(steps.start(_SHELL, plan.start_cmd, plan.ready_cmd))
    elif is_from_build:
        found.append(Step("the inherited start command, if there is one", steps.NOTHING))
    return found


def steps_before_reboot(plan: Plan) -> int:
    """Of steps_of()."""
    return 1 + len(plan.steps)


def step_name(plan: Plan, number: int) -> str:
    """As the SDKs name a step of steps_of(), which count from 1."""
    return "base" if number <= 1 else str(number - 1) if number - 1 <= len(plan.steps) else "finalize"
