"""Chart values and CRD fields. A schema must accept what its released version accepted.
Patterns and CEL rules are not compared: their text does not show whether they accept less."""
import functools
import json
import math
import operator
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml
from mentions import Break, word

Schema = dict[str, Any]
CHART = "charts/cocoon"
TYPES = {"array", "boolean", "integer", "null", "number", "object", "string"}
LOWER_BOUNDS = ("minimum", "minLength", "minItems", "minProperties")
UPPER_BOUNDS = ("maximum", "maxLength", "maxItems", "maxProperties")


def _load(path: Path) -> Any:
    return yaml.load(path.read_text(), yaml.CSafeLoader)


def _flatten(path: str, schema: Schema, root: Schema) -> Iterator[tuple[str, Schema]]:
    while "$ref" in schema:
        schema = functools.reduce(operator.getitem, schema["$ref"].split("/")[1:], root)
    yield path, schema
    for name, field in schema.get("properties", {}).items():
        yield from _flatten(f"{path}.{name}", field, root)
    for keyword, suffix in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(schema.get(keyword), dict):
            yield from _flatten(path + suffix, schema[keyword], root)


def _keys(path: str, values: object) -> Iterator[str]:
    for name, value in values.items() if isinstance(values, dict) else ():
        yield f"{path}.{name}"
        yield from _keys(f"{path}.{name}", value)


def read_chart(tree: Path) -> dict[str, Schema]:
    schema = json.loads((tree / CHART / "values.schema.json").read_text())
    found = dict(_flatten("values", schema, schema))
    for path in found.keys() & _keys("values", _load(tree / CHART / "values.yaml")):
        found[path] = {**found[path], "inValuesYaml": True}
    return found


def read_crds(tree: Path) -> dict[str, Schema]:
    found: dict[str, Schema] = {}
    for path in (tree / CHART / "crds").glob("*.yaml"):
        spec = _load(path)["spec"]
        names = spec["names"]
        for version in filter(operator.itemgetter("served"), spec["versions"]):
            kind, schema = f"{names['kind']}/{version['name']}", version["schema"]["openAPIV3Schema"]
            found.update(_flatten(kind, schema, schema))
            for label, items in (("name", [f"{names['plural']}.{spec['group']}", *names.get("shortNames", [])]),
                                 ("scope", [spec["scope"]]), ("subresource", version.get("subresources", []))):
                found.update({f"{kind} {label} {item}": {} for item in items})
    return found


def _types(schema: Schema) -> set[str]:
    stated = schema.get("type") or [kind for choice in schema.get("anyOf", []) for kind in _types(choice)] or TYPES
    types = {stated} if isinstance(stated, str) else set(stated)
    return types | ({"integer"} if "number" in types else set()) | ({"null"} if schema.get("nullable") else set())


def _changes(old: Schema, new: Schema) -> Iterator[str]:
    if lost := _types(old) - _types(new):
        yield f"no longer accepts the type {', '.join(sorted(lost))}"
    if "enum" in new:
        yield from (f"no longer accepts {value}" for value in old.get("enum", ["every value"]) if value not in new["enum"])
    for keywords, sign in ((LOWER_BOUNDS, -1), (UPPER_BOUNDS, 1)):
        for keyword in keywords:
            if keyword in new and sign * new[keyword] < sign * old.get(keyword, sign * math.inf):
                yield f"{keyword} narrowed from {old.get(keyword, 'none')} to {new[keyword]}"
    if "default" in old and old["default"] != new.get("default"):
        yield f"default changed from {old['default']} to {new.get('default', 'none')}"
    for keyword, absent in (("additionalProperties", True), ("x-kubernetes-preserve-unknown-fields", False)):
        if old.get(keyword, absent) is not False and new.get(keyword, absent) is False:
            yield "no longer accepts other keys"
    if "inValuesYaml" in old and "inValuesYaml" not in new:
        yield "removed from values.yaml"


def breaks(old: dict[str, Schema], new: dict[str, Schema]) -> Iterator[Break]:
    for path, before in old.items():
        if path not in new:
            yield Break(path, "removed")
            continue
        yield from (Break(path, change) for change in _changes(before, new[path]))
        for name in set(new[path].get("required", [])) - set(before.get("required", [])):
            if not {"default", "inValuesYaml"} & new.get(f"{path}.{name}", {}).keys():
                yield Break(path, f"now requires {name}")


def chart_patterns(path: str) -> list[str]:
    """The path as --set takes it, up to the first list or map. Every page of values shows the top level."""
    return [word(re.split(r"\[]|\.\*", path)[0].removeprefix("values").lstrip(".") or "values")]


def crd_patterns(path: str) -> list[str]:
    """The last field, since manifests and the API reference show fields without their paths."""
    return [word(re.findall(r"\w+", path)[-1])]
