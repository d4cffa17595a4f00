"""A REST request whose key has been checked, as its handler gets it."""
import dataclasses

from starlette.requests import Request

from ..._api import Api, Object
from . import lifecycle, limits, records, specs, views
from .build_driver import Drivers
from .build_store import Store
from .records import Entry, Record
from .tokens import Grant, Purpose, Sealer


@dataclasses.dataclass(frozen=True)
class Call:
    request: Request
    body: bytes
    grant: Grant
    api: Api
    sealer: Sealer
    domain: str
    is_waiting: lifecycle.IsWaiting
    allowance: limits.Allowance
    drivers: Drivers

    @property
    def store(self) -> Store:
        return Store(self.api, self.sealer, self.allowance)

    def start(self, sandbox_id: str, manifest: specs.Manifest, record: Record, is_public: bool) -> Object:
        return self.describe(lifecycle.create(
            self.api, sandbox_id, manifest, record, maker=f"{self.grant.account}@e2b",
            publisher=self.sealer if is_public else None, is_waiting=self.is_waiting))

    def describe(self, entry: Entry) -> Object:
        grant = dataclasses.replace(self.grant, set_name=entry.name, set_uid=entry.uid)
        return {**views.detailed(entry, records.claim_deadline(entry), entry.is_public(self.sealer)),
                "domain": self.domain, "envdAccessToken": self.sealer.seal(grant, Purpose.GUEST, entry.id),
                "trafficAccessToken": self.sealer.seal(grant, Purpose.TRAFFIC, entry.id)}

    def query(self) -> dict[str, str]:
        given = self.request.query_params
        return {name: ",".join(given.getlist(name)) for name in given}
