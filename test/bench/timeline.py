"""Where the time of one operation went, from the logs of the API server, the registry and the runtime's CLI."""
import datetime
import json
import pathlib
import re
from collections.abc import Iterator
from typing import NamedTuple

from cluster import Cluster, http_get, wait

SECONDS = {"µs": 1e-6, "ms": 1e-3, "s": 1}


class Span(NamedTuple):
    begin: float
    end: float
    what: str


def seconds_of(timestamp: str) -> float:
    return datetime.datetime.fromisoformat(timestamp).timestamp()


class Timeline:
    """Times are those of time.time()."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.calls = cluster, cluster.dir / "cli-calls"
        self.calls.touch()

    def time_registry(self) -> None:
        self.cluster.registry.kill()
        self.cluster.registry.env.update(REGISTRY_LOG_LEVEL="info", REGISTRY_LOG_FORMATTER="json")
        self.cluster.registry.start()
        wait("the registry", 30, lambda: http_get(self.cluster.registry_url + "/v2/"))

    def timed_cli(self, program: pathlib.Path) -> str:
        """For VK_COCOON_BIN."""
        wrapper = self.cluster.dir / program.name
        wrapper.write_text(f'#!/bin/bash\n[ "$2" = status ] && exec {program} "$@"\necho "$$ $EPOCHREALTIME $1 $2" >> {self.calls}\n'
                           f'{program} "$@"\ncode=$?\necho "$$ $EPOCHREALTIME" >> {self.calls}\nexit $code\n')
        wrapper.chmod(0o755)
        return str(wrapper)

    def all_spans(self) -> Iterator[Span]:
        running = {}
        for pid, moment, *words in map(str.split, self.calls.read_text().replace(",", ".").splitlines()):
            if words:
                running[pid] = Span(float(moment), float("inf"), " ".join(words))
            elif pid in running:
                yield running.pop(pid)._replace(end=float(moment))
        yield from running.values()
        for entry in map(json.loads, re.findall(r"^{.*response\.duration.*}$", self.cluster.registry.log.read_text(), re.M)):
            end, (number, unit) = seconds_of(entry["time"]), re.findall(r"([\d.]+)(\D+)", entry["http.response.duration"])[0]
            yield Span(end - float(number) * SECONDS[unit], end, f"{entry['http.request.method']} {entry['http.request.uri'][:90]}")
        for entry in map(json.loads, (self.cluster.dir / "audit.log").read_text().split("\n")[:-1]):
            path = entry["requestURI"].split("?")[0].split("/namespaces/")[-1]
            if entry["verb"] != "watch" and not path.endswith("/exec"):
                yield Span(seconds_of(entry["requestReceivedTimestamp"]), seconds_of(entry["stageTimestamp"]),
                           f"{entry['user']['username'].split(':')[-1]} {entry['verb']} {path} {entry['responseStatus']['code']}")

    def spans(self, begin: float, end: float) -> list[Span]:
        return sorted(span._replace(end=min(span.end, end)) for span in self.all_spans() if begin <= span.begin < end)

    def show(self, title: str, begin: float, end: float) -> None:
        print(f"--- {title}: {(end - begin) * 1000:.1f} ms", *(
            f"{(span.begin - begin) * 1000:7.1f} {(span.end - begin) * 1000:7.1f}  {span.what}" for span in self.spans(begin, end)), sep="\n", flush=True)
