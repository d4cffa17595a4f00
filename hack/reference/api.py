"""The API page, from the CRDs. A schema that occurs twice is described at its first place."""
import json
import re
from typing import Any

import yaml  # type: ignore[import-untyped]

from .markdown import ROOT, fenced, item, page, prose, slug

Schema = dict[str, Any]
FIRST_KINDS = ["cocoonsets", "cocoonsnapshots", "cocoonpools", "cocoonclaims"]
EXAMPLES = {"CocoonSet": "minimal.yaml", "CocoonHibernation": "nap.yaml", "CocoonSnapshot": "snapshots/snapshot.yaml",
            "CocoonPool": "pools/ubuntu.yaml"}
BOUNDS = (("minimum", "maximum", ""), ("minItems", "maxItems", " items"), ("minProperties", "maxProperties", " entries"),
          ("minLength", "maxLength", " characters"))
INLINE_FIELDS_MAX = 4
# An object that shares at least this many fields with an earlier one refers to that one for them.
SHARED_FIELDS_MIN = 6


def element(schema: Schema) -> Schema:
    return schema.get("items", schema)


def fields(schema: Schema) -> dict[str, Schema]:
    return element(schema).get("properties", {})


def type_of(schema: Schema) -> str:
    if "enum" in schema:
        return "one of " + ", ".join(f"`{value}`" for value in schema["enum"])
    if schema.get("x-kubernetes-int-or-string"):
        return "integer or string"
    if schema.get("format") == "date-time":
        return "RFC 3339 time"
    if "items" in schema:
        return "list" if fields(schema) else f"list of {schema['items'].get('type', 'value')}s"
    return "map" if "additionalProperties" in schema else schema.get("type", "object")


def facts(schema: Schema, is_required: bool) -> list[str]:
    found = [type_of(schema), *["**required**"] * is_required]
    for low, high, unit in BOUNDS:
        if low in schema and schema.get(high) and low != "minLength":
            found.append(f"{schema[low]} to {schema[high]}{unit}")
        elif schema.get(high):
            found.append(f"at most {schema[high]}{unit}")
        elif low == "minimum" and low in schema:
            found.append(f"at least {schema[low]}")
    if schema.get("default", "") != "" and not fields(schema):
        found.append(f"default `{json.dumps(schema['default']).strip(chr(34))}`")
    return found


def rules(schema: Schema) -> str:
    places = [schema, schema["items"]] if "items" in schema else [schema]
    messages = [rule["message"] for place in places for rule in place.get("x-kubernetes-validations", []) if "message" in rule]
    return f" Validation: {prose('; '.join(messages))}." if messages else ""


def description(schema: Schema) -> str:
    """An enum value at the beginning of a clause is formatted as code, since it would read as an ordinary word."""
    text = schema["description"]
    for value in schema.get("enum", []):
        text = re.sub(rf"(^|[.;,] |, and |With ){re.escape(value)}(?=[ ,])", rf"\1`{value}`", text)
    return prose(text) + rules(schema)


def names(keys: list[str]) -> str:
    return ", ".join(f"`{key}`" for key in keys)


class Sections:
    """Writes the sections of the page in order, and remembers the objects that they have described."""

    def __init__(self) -> None:
        self.blocks: list[str] = []
        self.described: list[tuple[dict[str, Schema], str]] = []

    def earlier(self, own: dict[str, Schema]) -> str:
        return next((place for known, place in self.described if known == own), "")

    def shared(self, own: dict[str, Schema]) -> tuple[list[str], str]:
        """The fields that an earlier object has too, and the sentence that says so."""
        for known, place in self.described:
            same = [key for key in own if known.get(key) == own[key]]
            if len(same) >= SHARED_FIELDS_MIN:
                return same, f"These fields are as in {place}: {names(same)}."
        return [], ""

    def title(self, kind: str, path: str) -> str:
        """The title of a nested object is its path, with its kind only if an earlier kind has the same path."""
        return path if "." in path and f"#### {path}" not in self.blocks else f"{kind} {path}"

    def section(self, kind: str, path: str, schema: Schema) -> None:
        title, own = self.title(kind, path), fields(schema)
        same, sentence = self.shared(own)
        self.described.append((own, f"[{kind} {path}](#{slug(title)})"))
        lines, later = [], []
        for key, child in own.items():
            if key in same:
                continue
            inner, text = fields(child), description(child)
            about = facts(child, key in element(schema).get("required", []))
            if inner and self.earlier(inner):
                lines.append(item(key, about, f"{text} Its fields are as in {self.earlier(inner)}."))
            elif len(inner) > INLINE_FIELDS_MAX or any(map(fields, inner.values())):
                later.append((f"{path}.{key}", child))
                lines.append(item(key, about, f"See [{path}.{key}](#{slug(self.title(kind, f'{path}.{key}'))})."))
            else:
                lines.append(item(key, about, text))
                lines += [item(name, facts(leaf, name in element(child).get("required", [])), description(leaf), 1)
                          for name, leaf in inner.items()]
        self.blocks += [f"{'####' if '.' in path else '###'} {title}", description(schema), sentence,
                        "\n".join(lines)]
        for child_path, child in later:
            self.section(kind, child_path, child)

    def kind(self, crd: Schema) -> None:
        version, kind = crd["versions"][0], crd["names"]["kind"]
        schema = version["schema"]["openAPIV3Schema"]
        scale = " It has the `scale` subresource." if "scale" in version.get("subresources", {}) else ""
        summary, _, rest = description(schema).partition(". ")
        example = fenced("yaml", (ROOT / "examples" / EXAMPLES[kind]).read_text()) if kind in EXAMPLES else ""
        self.blocks += [f"## {kind}", summary + ".", example, rest, f"For kubectl, its short names are {names(crd['names']['shortNames'])}, "
                        f"and its category is {names(crd['names']['categories'])}.{scale}"]
        for part in ("spec", "status"):
            self.section(kind, part, schema["properties"][part])


def generate() -> str:
    paths = sorted((ROOT / "charts/cocoon/crds").glob("*.yaml"),
                   key=lambda path: ([*FIRST_KINDS, path.stem].index(path.stem), path))
    crds = [yaml.load(path.read_text(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))["spec"] for path in paths]
    sections = Sections()
    for crd in crds:
        sections.kind(crd)
    kinds = ", ".join(f"[{crd['names']['kind']}](#{slug(crd['names']['kind'])})" for crd in crds)
    return page("API reference", "[the CRDs](../../charts/cocoon/crds)", [
        f"This page lists every field of {kinds}. `kubectl explain cocoonset.spec` shows the same text. "
        "[Conditions](conditions.md) and [annotations](annotations.md) have their own pages. "
        "Only the chart's ValidatingAdmissionPolicies enforce the rules that are marked \"admission policy\".", *sections.blocks])
