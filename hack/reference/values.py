"""The page of the chart's values, from values.yaml. A value's text is the comment above it and the one at the end of its line."""
import dataclasses
import json
import re
from collections.abc import Iterator
from typing import Any

import yaml  # type: ignore[import-untyped]

from .markdown import ROOT, item, page, prose

CHART = ROOT / "charts/cocoon"
KEY = re.compile(r'( *)(\w+):(?:"[^"]*"|[^"#])*(?:#(.*))?')
# The keys below these need no comments, because they are Kubernetes types or have the same form everywhere.
WHOLE = {"resources", "image"}


@dataclasses.dataclass
class Value:
    path: list[str]
    default: Any
    comment: str


def sentence(text: str) -> str:
    """Only an ordinary first word gets a capital: not a name, and not the first of several choices."""
    text = text.strip()
    if re.match(r"(a|[a-z]{2,})(?= )(?! for (cocoon|the cocoon))|default:", text):
        text = text[0].upper() + text[1:]
    return text if not text or text.endswith(".") else text + "."


def read_values() -> Iterator[Value]:
    """Every key that begins a line, in the order of the file."""
    text = (CHART / "values.yaml").read_text()
    tree, above = yaml.safe_load(text), ""
    path: list[str] = []
    for line in text.splitlines():
        if line.lstrip().startswith("#"):
            above += line.lstrip()[1:]
            continue
        if match := KEY.fullmatch(line):
            path = [*path[:len(match[1]) // 2], match[2]]
            default = tree
            for key in path:
                default = default[key]
            yield Value(path, default, f"{sentence(above)} {sentence(match[3] or '')}".strip())
        above = ""


def facts(value: Value, schema: dict[str, Any]) -> list[str]:
    for key in value.path:
        schema = schema.get("properties", {}).get(key, {})
    default = yaml.safe_dump([value.default], default_flow_style=True, sort_keys=False, width=1000).strip()[1:-1].replace("'", '"')
    choices = [f"`{choice}`" for choice in schema.get("enum", []) if isinstance(choice, str) and choice]
    return [*(["one of " + ", ".join(choices)] if choices else []), f"default `{default}`"]


def generate() -> str:
    values, schema = list(read_values()), json.loads((CHART / "values.schema.json").read_text())
    blocks = ["This page lists every value of the Helm chart with its default. An invalid value fails before anything is applied. "
              "[Install](../install.md) shows how to use the chart."]
    whole: list[str] = []
    for value in values:
        name = ".".join(value.path)
        if whole and value.path[:len(whole)] == whole:
            continue
        has_keys = any(other.path[:-1] == value.path for other in values)
        if len(value.path) == 1:
            blocks.append(f"## {name}")
        if has_keys and not (value.path[-1] in WHOLE and value.comment):
            if value.comment:
                blocks.append(prose(value.comment) if len(value.path) == 1 else item(name, [], prose(value.comment)))
        elif value.comment:
            whole = value.path
            comments = [other.comment for other in values if other.path[:len(whole)] == whole]
            blocks.append(item(name, facts(value, schema), prose(" ".join(comments))))
        else:
            raise ValueError(f"charts/cocoon/values.yaml: {name} needs a comment, above it or at the end of its line")
    return page("Chart values", "[values.yaml](../../charts/cocoon/values.yaml)", blocks)
