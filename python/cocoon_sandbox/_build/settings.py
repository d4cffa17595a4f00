"""The instructions that only describe the result of a build, with their meaning in BuildKit. Each raises ValueError."""
import re
from collections.abc import Mapping, Sequence

from .plan import Stage
from .script import RECORD_BYTES

# An address and a port of the host may precede the port, and have no effect.
_PORTS = re.compile(r"(.*:)?(?P<first>[0-9]{1,5})(-(?P<last>[0-9]{1,5}))?(/(?P<protocol>tcp|udp|sctp)?)?", re.IGNORECASE)
_PORT_MAX = 65535
# The names of Linux, as Docker knows them on every system.
_SIGNALS = re.compile(r"\+?0*[1-9][0-9]{0,17}|(SIG)?(ABRT|ALRM|BUS|CHLD|CLD|CONT|FPE|HUP|ILL|INT|IO|IOT|KILL|PIPE|POLL|PROF|PWR|QUIT|SEGV|"
                      r"STKFLT|STOP|SYS|TERM|TRAP|TSTP|TTIN|TTOU|URG|USR[12]|VTALRM|WINCH|XCPU|XFSZ|"
                      r"RTMIN(\+([1-9]|1[0-5]))?|RTMAX(-([1-9]|1[0-4]))?)", re.IGNORECASE | re.ASCII)


def replace(stage: Stage, **values: Sequence[str]) -> None:
    """The stage gets a new mapping, because it shares its first one with its parent or image."""
    stage.settings = {**stage.settings, **values}
    if any("\0" in value for each in values.values() for value in each):
        raise ValueError("it must not contain NUL")
    size = sum(len(f"{key}={value}\0".encode(errors="surrogateescape")) for key, each in stage.settings.items() for value in each)
    if size > RECORD_BYTES:
        raise ValueError(f"the command, ports and labels exceed {RECORD_BYTES} bytes")


def set_program(stage: Stage, instruction: str, words: Sequence[str]) -> None:
    """An ENTRYPOINT also removes a CMD that the stage has only inherited."""
    if instruction == "CMD":
        stage.has_own_cmd = True
        replace(stage, cmd=words)
    else:
        replace(stage, entrypoint=[] if list(words) == [""] else words, cmd=stage.settings["cmd"] if stage.has_own_cmd else [])


def add_ports(stage: Stage, words: Sequence[str]) -> None:
    """A range stays one value, which an export expands."""
    for word in words:
        found = _PORTS.fullmatch(word)
        if not found or not (first := int(found["first"])) <= (last := int(found["last"] or first)) <= _PORT_MAX:
            raise ValueError(f"{word!r:.100} is not a port such as 80, 53/udp or 8000-8010")
        added = f"{first}{f'-{last}' if last > first else ''}/{(found['protocol'] or 'tcp').lower()}"
        replace(stage, port=list(dict.fromkeys([*stage.settings.get("port", ()), added])))


def set_stop_signal(stage: Stage, signal: str) -> None:
    if not _SIGNALS.fullmatch(signal):
        raise ValueError(f"{signal!r:.100} is not a signal such as SIGQUIT or 3")
    replace(stage, stopsignal=[signal])


def add_labels(stage: Stage, labels: Mapping[str, str]) -> None:
    kept = [each for each in stage.settings.get("label", ()) if each.partition("=")[0] not in labels]
    replace(stage, label=[*kept, *(f"{name}={value}" for name, value in labels.items())])
