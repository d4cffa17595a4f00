"""HTTP requests to the installation's own servers, never through a proxy."""
import http.client
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Callable

from .commands import Failure


def request(method: str, url: str, headers: dict[str, str] | None = None, body: bytes | None = None,
            tls: ssl.SSLContext | None = None, retries: int = 30) -> tuple[bytes, str]:
    """Returns the response's body and Location. The API server responds with 429 while it fills its cache of a new resource."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    try:
        with opener.open(urllib.request.Request(url, body, headers or {}, method=method), timeout=120) as response:
            return response.read(), response.headers.get("Location", "")
    except urllib.error.HTTPError as error:
        if error.code == http.HTTPStatus.TOO_MANY_REQUESTS and retries:
            time.sleep(1)
            return request(method, url, headers, body, tls, retries - 1)
        lines = [line for line in error.read(65536).decode(errors="replace").splitlines() if not line.startswith("[+]")]
        raise Failure(f"{method} {url}: HTTP {error.code}: {' '.join(lines)[:500]}") from error
    except (OSError, http.client.HTTPException) as error:
        raise Failure(f"{method} {url}: {error}") from error


def error_of(call: Callable[[], object]) -> str:
    """Empty if the call succeeds."""
    try:
        call()
    except Failure as failure:
        return str(failure)
    return ""
