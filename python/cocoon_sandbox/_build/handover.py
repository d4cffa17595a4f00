"""Turns the guest of the client's build into what its sandboxes get: the Dockerfile's settings, and no secret."""
import dataclasses

from .. import _specs
from .._api import Object, condition
from .._deadline import Deadline
from .._errors import BuildError
from .._objects import Objects
from .._waiting import offload
from . import renewal
from .builder import Builder
from .parts import Log
from .plan import Stage


@dataclasses.dataclass
class Handover:
    """`spec` is that of the guest's set. If the build `has_command`, its sandboxes do not start the Dockerfile's."""
    spec: Object
    has_command: bool
    log: Log
    deadline: Deadline
    _is_idle: bool = False

    async def after_steps(self, builder: Builder, target: Stage) -> None:
        """Before the build's own command starts."""
        deadline = self.deadline
        if _specs.has_secret_variables(self.spec):
            await offload(lambda: self._withdraw_variables(builder.objects), deadline)
        if not await renewal.is_plain(builder):
            await self.log(f"Warning: {renewal.OWN_KERNEL}")
            if not self.has_command and (target.settings.get("entrypoint") or target.settings.get("cmd")):
                await self.log("Warning: an image with its own kernel does not run CMD and ENTRYPOINT; use `command`")
            return
        await builder.replace_settings(target.settings)
        await self.log("Rebooting, to erase what the steps have left in the memory and in free blocks")
        self._is_idle = not self.has_command
        if not await renewal.renew(builder, self._is_idle, deadline):
            raise BuildError(f"{deadline.what}: {renewal.OLD_GUEST}")
        if not await builder.has_succeeded():
            raise BuildError(f"{deadline.what}: the guest was lost during its reboot; build again")

    def _withdraw_variables(self, objects: Objects) -> None:
        """The guest moves to a new pod for that. The old one would deliver them again after the reboot."""
        agent = _specs.without_secrets(self.spec)["agent"]
        written = objects.patch({"spec": {"agent": {name: agent.get(name) for name in ("env", "envFrom")}}}, self.deadline)
        changed = objects.await_change(written, self.deadline)
        objects.await_ready(objects.wait(changed, lambda found: not condition(found, "Reconciling"), self.deadline),
                            self.deadline, has_state=True)

    def before_snapshot(self, objects: Objects) -> None:
        """Blocks. Sandboxes inherit the spec that the set has at its snapshot. The build's command has had the credentials
        until now, and has never seen their keys."""
        edit = {**({"egress": _specs.without_secrets(self.spec)["egress"]} if _specs.names_credentials(self.spec) else {}),
                **({"agent": {"command": None}} if self._is_idle else {})}
        if edit:
            objects.await_change(objects.patch({"spec": edit}, self.deadline), self.deadline)
