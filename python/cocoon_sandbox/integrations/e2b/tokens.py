"""Keys, tokens, marks and ids: all that is derived from the secret that the replicas share.

A key or token is an encrypted ServiceAccount token, so it is useless anywhere but here. That matters because an SDK
that lacks its variables sends the key to E2B. Users store keys and ids, so the formats must stay readable."""
import base64
import dataclasses
import enum
import hmac
import json
import re
import secrets

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from .errors import Refusal

SECRET_BYTES_MIN = 32
PREFIX = "e2b_01"  # the SDKs demand "e2b_" and hexadecimal digits; 01 is the format's version
CREDENTIAL = re.compile(PREFIX + "[0-9a-f]{64,}")
_NAME = "[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?"
_ID = re.compile(f"(?P<random>[a-z2-7]{{16}})[a-z2-7]{{6}}(?:-(?P<namespace>{_NAME}))?")
_ID_LENGTH_MAX = 57  # PORT-ID is a DNS label


class Purpose(enum.Enum):
    """The value is the header that carries it."""
    KEY = "X-API-Key"
    GUEST = "X-Access-Token"
    TRAFFIC = "E2B-Traffic-Access-Token"
    UPLOAD = "token"  # a parameter of an upload's URL, which is sealed for that path


@dataclasses.dataclass(frozen=True)
class Grant:
    """The content of a key or token. Only a token names a CocoonSet."""
    namespace: str
    account: str
    token: str = dataclasses.field(repr=False)
    set_name: str = ""
    set_uid: str = ""


def grant_of(token: str) -> Grant:
    """What a ServiceAccount's token says of itself. Only the API server can tell whether it is genuine."""
    try:
        if len(token) <= 3072 and (parts := re.fullmatch(r"[-\w]+\.([-\w]+)\.[-\w]+", token, re.ASCII)):
            subject = json.loads(base64.urlsafe_b64decode(parts[1] + "=="))["sub"]
            if names := re.fullmatch(f"system:serviceaccount:({_NAME}):([-a-z0-9.]{{1,253}})", subject):
                return Grant(names[1], names[2], token)
    except (ValueError, LookupError, TypeError, RecursionError):
        pass
    raise Refusal(401, "this needs the header `Authorization: Bearer TOKEN` with the token of a ServiceAccount")


def object_name_of(sandbox_id: str) -> str | None:
    """That of its claim, or else of its set. None if the id is malformed."""
    parts = _ID.fullmatch(sandbox_id)
    return f"e2b-{parts['random']}" if parts else None


def _base32(data: bytes) -> str:
    return base64.b32encode(data).decode().lower().rstrip("=")


class Sealer:
    def __init__(self, secret: bytes) -> None:
        if len(secret) < SECRET_BYTES_MIN:
            raise ValueError(f"the secret needs at least {SECRET_BYTES_MIN} bytes; use `openssl rand -hex 32`")
        self._cipher = AESSIV(hmac.digest(secret, b"encryption", "sha512"))  # needs no nonce, so none can repeat
        self._mark_key = hmac.digest(secret, b"marks", "sha256")

    def seal(self, grant: Grant, purpose: Purpose, sandbox_id: str = "") -> str:
        content = json.dumps(dataclasses.astuple(grant)).encode()
        return PREFIX + self._cipher.encrypt(content, [f"{purpose.value} {sandbox_id}".encode()]).hex()

    def open(self, text: str, purpose: Purpose, sandbox_id: str = "") -> Grant:
        try:
            if CREDENTIAL.fullmatch(text):
                sealed = bytes.fromhex(text.removeprefix(PREFIX))
                return Grant(*json.loads(self._cipher.decrypt(sealed, [f"{purpose.value} {sandbox_id}".encode()])))
        except (ValueError, InvalidTag):
            pass
        if purpose is Purpose.UPLOAD:
            raise Refusal(401, "this is not an upload URL of this server; start the build again")
        remedy = "connect to the sandbox again" if sandbox_id else "make a key with `cocoon-sandbox-e2b create-key`"
        raise Refusal(401, f"the header {purpose.value} is missing or not valid here; {remedy}")

    def mark(self, *facts: str) -> str:
        """Proves that this server has stated these facts together. It is not secret."""
        return _base32(hmac.digest(self._mark_key, json.dumps(facts).encode(), "sha256"))

    def is_marked(self, mark: str, *facts: str) -> bool:
        return mark.isascii() and hmac.compare_digest(mark, self.mark(*facts))

    def _id(self, random: str, namespace: str) -> str:
        return f"{random}{self.mark('id', random, namespace)[:6]}-{namespace}"

    def new_id(self, namespace: str) -> str:
        """The namespace is for requests without a token. If it does not fit, the sandbox has no public ports."""
        whole = self._id(_base32(secrets.token_bytes(10)), namespace)
        return whole if len(whole) <= _ID_LENGTH_MAX else whole.partition("-")[0]

    def namespace_of(self, sandbox_id: str) -> str | None:
        """None for an invented id, which therefore costs neither the API server nor a namespace anything."""
        parts = _ID.fullmatch(sandbox_id)
        if parts and parts["namespace"] and hmac.compare_digest(sandbox_id, self._id(*parts.groups())):
            return parts["namespace"]
        return None
