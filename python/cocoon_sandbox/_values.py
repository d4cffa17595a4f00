"""Reads the values that callers pass. All calls share these, so what one takes, the others take too.
Anything else raises TypeError or ValueError with an example. `name` is the argument's name."""
import datetime
import decimal
import math
import numbers
import operator
import os
import re
import signal
import stat
import time
from collections.abc import Mapping, Sequence
from typing import SupportsIndex

Duration = float | str | datetime.timedelta
Moment = datetime.datetime | Duration
Size = int | float | str
Word = str | int | float | os.PathLike[str]
Variables = Mapping[str, Word | None]

NUMBER = r"(?:\d{1,30}(?:\.\d{0,30})?|\.\d{1,30})"
UNIT_SECONDS = {unit: seconds for units, seconds in (
    ("ms", 0.001), ("s sec secs second seconds", 1), ("m min mins minute minutes", 60), ("h hr hrs hour hours", 3600),
    ("d day days", 86400)) for unit in units.split()}
YEAR_SECONDS = 365 * 86400
PREFIXES = "KMGTPE"
FRACTIONS = {"m": 10 ** 3, "u": 10 ** 6, "n": 10 ** 9}  # Kubernetes' suffixes below 1, with their divisors
EXPONENT = r"[eE][-+]?0*\d\d?"
MEMORY_BYTES_MIN = 1 << 20
# By their numbers on Linux, from 1.
SIGNALS = ("HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU "
           "URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS").split()


def _refusal(name: str, value: object, wanted: str) -> Exception:
    is_plain = isinstance(value, (str, numbers.Real, datetime.timedelta, datetime.datetime))
    return (ValueError if is_plain else TypeError)(f"{name} must be {wanted}, not {value!r:.100}")


def _seconds(value: object) -> float:
    """NaN if it is not a duration."""
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, numbers.Real) and not isinstance(value, bool):
        return float(value)
    if not isinstance(value, str):
        return math.nan
    if re.fullmatch(NUMBER, text := value.replace(" ", "")):
        return float(text)
    if re.fullmatch(f"(?:{NUMBER}[a-z]+)+", text):
        parts = re.findall(f"({NUMBER})([a-z]+)", text)
        return sum(float(count) * UNIT_SECONDS.get(unit, math.nan) for count, unit in parts)
    return math.nan


def duration(name: str, value: Duration | None, may_be_zero: bool = False) -> float:
    """In seconds. None is infinity."""
    seconds = math.inf if value is None else _seconds(value)
    if not (seconds > 0 or (may_be_zero and seconds == 0)):
        raise _refusal(name, value, 'positive seconds, a timedelta or a string such as "1h30m", or None for no limit')
    return seconds


def whole_seconds(value: Moment) -> int | None:
    """Of a value that moment() accepts. None if it is a time, and no duration."""
    return None if math.isnan(seconds := _seconds(value)) else math.ceil(seconds)


def moment(name: str, value: Moment) -> datetime.datetime:
    """A duration counts from now."""
    if isinstance(value, str) and re.match(r"\d{4}-\d\d-\d\d", value):
        try:
            value = datetime.datetime.fromisoformat(re.sub("z$", "Z", value))
        except ValueError:
            raise _refusal(name, value, 'a time such as "2030-01-31T18:00:00Z"') from None
    if isinstance(value, datetime.datetime):
        if value.utcoffset() is None:
            raise ValueError(f"{name} must have a time zone, as in datetime.now(timezone.utc) or "
                             '"2030-01-31T18:00:00Z"; or pass a duration such as "2h"')
        return value
    seconds = _seconds(value)
    if not isinstance(value, datetime.timedelta) and abs(seconds - time.time()) < YEAR_SECONDS:
        raise ValueError(f"{name} counts seconds from now, but {value} looks like a timestamp; "
                         f"pass datetime.fromtimestamp({value}, timezone.utc)")
    if not 0 < seconds < 5000 * YEAR_SECONDS:
        raise _refusal(name, value, 'a datetime, or a time from now: positive seconds, a timedelta or "1h30m"')
    return datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=seconds)


def _quantity_text(value: object) -> str:
    """kubernetes.utils.parse_quantity() returns a Decimal."""
    return str(value).strip() if isinstance(value, (str, numbers.Real, decimal.Decimal)) else ""


def _size(name: str, value: object) -> tuple[str, int]:
    """As a Kubernetes quantity, and in bytes. `2G` is decimal, as in Kubernetes. `2GB` and Docker's `2g` and `512m`
    are binary, as memory is sold. Kubernetes prints 1.2Gi in thousandths of a byte, as `1288490188800m`, so its
    meaning of `m` applies where that gives at least 1 MiB."""
    text = _quantity_text(value)
    if fraction := re.fullmatch(rf"\+?({NUMBER})([mun])", text):
        size = decimal.Decimal(fraction[1]) / FRACTIONS[fraction[2]]
        if size >= MEMORY_BYTES_MIN or fraction[2] != "m":
            return text, math.ceil(size)
    match = re.fullmatch(rf"\+?({NUMBER}(?:{EXPONENT})?) *(?:([{PREFIXES}])(i?b?)|b?)", text, re.IGNORECASE)
    if not match:
        raise _refusal(name, value, 'a size such as "2Gi" or "512Mi"')
    count, prefix = decimal.Decimal(match[1]), match[2]
    if not prefix:
        return str(int(count)), int(count)
    is_decimal, power = prefix in "kMGTPE" and not match[3], PREFIXES.index(prefix.upper()) + 1
    unit, factor = (prefix, 1000 ** power) if is_decimal else (f"{prefix.upper()}i", 1024 ** power)
    return f"{count:f}{unit}", int(count * factor)


def byte_limit(value: Size | None) -> int:
    """None is no limit."""
    return 1 << 62 if value is None or value == math.inf else _size("limit", value)[1]


def memory(name: str, value: object) -> str:
    quantity, size = _size(name, value)
    if 0 < size < MEMORY_BYTES_MIN:
        raise ValueError(f'{name}={value!r} is only {size} bytes; give a unit, as in "2Gi" or "512Mi"')
    return quantity


def cpus(name: str, value: object) -> str:
    """Any Kubernetes quantity that is not negative."""
    text = _quantity_text(value)
    if not re.fullmatch(rf"\+?{NUMBER}([numkMGTPE]|[{PREFIXES}]i|{EXPONENT})?", text):
        raise _refusal(name, value, 'a number of CPUs such as 2, 0.5 or "500m"')
    return text


def _whole(value: object) -> int | None:
    if isinstance(value, str):
        return int(value) if re.fullmatch("[0-9]{1,20}", value.strip()) else None
    if isinstance(value, float):
        return int(value) if value.is_integer() else None
    return operator.index(value) if isinstance(value, SupportsIndex) and not isinstance(value, bool) else None


def integer(name: str, value: object, least: int, most: int) -> int:
    number = _whole(value)
    if number is None or not least <= number <= most:
        raise _refusal(name, value, f"a whole number from {least} to {most}")
    return number


def file_mode(value: int | str) -> int:
    """A string is octal, as for chmod. The st_mode of a regular file is accepted too."""
    if isinstance(value, str):
        mode = int(value, 8) if re.fullmatch("(0o)?[0-7]{1,5}", value) else None
    else:
        mode = _whole(value)
        # Modes such as 0o1363, which is 755, make no sense.
        if mode is not None and mode > 0o777 and re.fullmatch("[0-7]{3}", str(mode)):
            raise ValueError(f"mode={mode} is decimal; write 0o{mode} or \"{mode}\"")
    if mode is None or mode & ~0o7777 not in (0, stat.S_IFREG):
        raise _refusal("mode", value, 'from 0 to 0o7777, such as 0o755 or "755"')
    return stat.S_IMODE(mode)


def signal_number(value: int | str) -> int:
    """On Linux, also where this machine's signal.SIGUSR1 has another number."""
    name = (value.name if isinstance(value, signal.Signals) else str(value)).upper().removeprefix("SIG")
    number = SIGNALS.index(name) + 1 if name in SIGNALS else _whole(value)
    if number is None or not 0 < number <= 64:
        raise _refusal("a signal", value, 'a name such as "TERM", or a number from 1 to 64')
    return number


def word(name: str, value: object) -> str:
    if isinstance(value, (str, bytes, os.PathLike)):
        return os.fsdecode(value)
    if not isinstance(value, numbers.Real):
        raise _refusal(name, value, "a string, a number or a path")
    return str(value)


def strings(name: str, value: Variables | None) -> dict[str, str]:
    """Variables or labels. Those that are None are left out."""
    if value and not isinstance(value, Mapping):
        raise TypeError(f'{name} must be a mapping such as {{"NAME": "value"}}, not a {type(value).__name__}')
    found = {}
    for key, item in (value or {}).items():
        if not isinstance(key, str) or not key or "=" in key:
            raise ValueError(f'{key!r} is not the name of a variable or label; write {name}={{"NAME": "value"}}')
        if isinstance(item, (list, tuple, set, dict)):
            raise TypeError(f"{name}[{key!r}] must be a string or a number; convert it, as with json.dumps()")
        if isinstance(item, (str, bytes, os.PathLike)):
            found[key] = str.__str__(os.fsdecode(item))  # str() would give the name of an Enum's member
        elif item is not None:
            found[key] = str(item)
    return found


def object_name(name: str, value: object, *kinds: str) -> str:
    """It may begin with one of `kinds` and a slash, as kubectl prints and takes it."""
    if isinstance(value, str):
        kind, _, rest = value.partition("/")
        kind = kind.partition(".")[0].lower()
        text = rest if (kind in kinds or kind.removesuffix("s") in kinds) and rest else value
        if re.fullmatch(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?", text):
            return text
    raise (ValueError if isinstance(value, str) else TypeError)(
        f'{name} {value!r:.300} is not a Kubernetes name: use lower-case letters, digits, - and ., as in "my-{name}"')


def object_names(name: str, value: str | Sequence[str] | None) -> list[str]:
    if isinstance(value, Mapping):
        raise TypeError(f'{name}s are given by name, as in ["api-keys"]; pass variables and their values as env')
    return [object_name(name, item, name) for item in ([value] if isinstance(value, str) else value or ())]
