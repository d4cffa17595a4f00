"""Turns the messages of a Jupyter kernel into a cell's events."""
import re
import time
from collections.abc import Iterator
from typing import Any

Json = dict[str, Any]
OUTPUTS = ("stream", "display_data", "update_display_data")
FORMATS = {"text/plain": "text", "text/html": "html", "text/markdown": "markdown", "text/latex": "latex",
           "image/svg+xml": "svg", "image/png": "png", "image/jpeg": "jpeg", "application/pdf": "pdf",
           "application/json": "json", "application/javascript": "javascript",
           "application/vnd.cocoon.table+json": "data", "application/vnd.cocoon.chart+json": "chart"}


def _text(stream: str, text: str) -> Json:
    return {"type": stream, "text": text, "timestamp": time.time_ns()}


def _error(content: Json) -> Json:
    return {"type": "error", "name": content.get("ename", ""), "value": content.get("evalue", ""),
            "traceback": "\n".join(content.get("traceback", []))}


class Report:
    """Of one cell. Only a display's last update is sent, since those of a long cell could exceed the caller's limit."""

    def __init__(self, unquotes: bool) -> None:
        self._unquotes, self._has_error = unquotes, False
        self._updates: dict[str, Json] = {}  # by the display's id

    def _result(self, data: Json, is_main: bool = False) -> Json:
        formats = {FORMATS[name]: value for name, value in data.items() if name in FORMATS}
        if self._unquotes and (quoted := re.fullmatch(r"""(['"])(.*)\1""", str(formats.get("text")), re.DOTALL)):
            formats["text"] = quoted[2]
        return {"type": "result", "is_main_result": is_main, **formats,
                "extra": {name: value for name, value in data.items() if name not in FORMATS}}

    def event(self, kind: str, content: Json) -> Json | None:
        if kind == "stream":
            return _text(content["name"], content["text"])
        if kind == "execute_input":
            return {"type": "number_of_executions", "execution_count": content["execution_count"]}
        if kind == "error":
            self._has_error = True
            return _error(content)
        if kind == "update_display_data":
            self._updates[str(content.get("transient"))] = content["data"]
        return self._result(content["data"], kind == "execute_result") if kind in ("execute_result", "display_data") else None

    def last_events(self, reply: Json) -> Iterator[Json]:
        """Only the kernel's reply has the text of `name?`, and errors such as an unknown magic."""
        yield from map(self._result, self._updates.values())
        for payload in reply.get("payload", []):
            if payload.get("source") == "page":
                yield _text("stdout", payload["data"].get("text/plain", ""))
        if reply.get("status") != "ok" and not self._has_error:
            yield _error(reply)
