"""The library's public headers. Each declaration of a release becomes one line of C that uses it, and those lines
must compile with the new headers."""
import dataclasses
import functools
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import clang_ast
from clang_ast import LIBRARY, Node

LIST = f"{LIBRARY}/public-headers.txt"


@dataclasses.dataclass
class Declaration:
    tree: Path
    header: str
    use: str = ""  # C statements
    value: str = ""  # what must stay the same of a macro


def _public_headers(tree: Path) -> list[str]:
    if (tree / LIST).exists():
        return [line for line in (tree / LIST).read_text().splitlines() if line and not line.startswith("#")]
    # Up to 0.5.0, only its name marked a header as internal.
    return sorted(str(path.relative_to(tree / LIBRARY)) for path in (tree / LIBRARY).rglob("*.h")
                  if not path.name.endswith("_internal.h"))


def _including(headers: Iterable[str]) -> str:
    return "".join(f'#include "{header}"\n' for header in headers)


def _has_type(expression: str, node: Node) -> str:
    wanted = node["type"]["qualType"]
    return f'_Static_assert(__builtin_types_compatible_p(typeof({expression}), {wanted}), "it was {wanted}");'


def _call(function: Node) -> str:
    """A call, unlike a comparison of types, accepts an added const and a macro that selects between forms."""
    types = [node["type"]["qualType"] for node in clang_ast.children(function) if node["kind"] == "ParmVarDecl"]
    signature = function["type"]["qualType"].partition(" __attribute__")[0]
    variables = "".join(f"static typeof({kind}) a{i}; " for i, kind in enumerate(types))
    arguments = ", ".join([f"a{i}" for i in range(len(types))] + ["(void *)0"] * function.get("variadic", False))
    # A parameter of type va_list has decayed to a type that C code cannot name.
    return (f"{variables}typeof({signature}) *released; _Static_assert(__builtin_types_compatible_p("
            f'typeof(released({arguments})), typeof({function["name"]}({arguments}))), "the result has another type"); '
            f"(void){function['name']}({arguments});").replace("struct __va_list_tag *", "__builtin_va_list")


def _fields(record: Node, owner: str, prefix: str = "") -> Iterator[tuple[str, str]]:
    nested: Node = {}  # an unnamed type directly precedes its fields
    for node in clang_ast.children(record):
        if node["kind"] != "FieldDecl":
            nested = node
        elif "name" not in node:
            yield from _fields(nested, owner, prefix)
        else:
            path, kind = prefix + node["name"], node["type"]["qualType"]
            is_unnamed = "(unnamed" in kind
            yield f"{owner}.{path}", "" if is_unnamed else _has_type(f"(({owner} *)0)->{path}", node)
            if is_unnamed:
                yield from _fields(nested, owner, path + ("[0]." if kind[-1] in "]*" else "."))


def _uses(node: Node) -> Iterator[tuple[str, str]]:
    if node["kind"] == "FunctionDecl":
        yield f"{node['name']}()", _call(node)
    elif node["kind"] in ("TypedefDecl", "VarDecl"):
        yield node["name"], _has_type(node["name"], node)
    else:
        for record in clang_ast.find(node, "RecordDecl"):
            if "name" in record:
                yield from _fields(record, f"{record['tagUsed']} {record['name']}")
        yield from ((f"enum {item['name']}", "") for item in clang_ast.find(node, "EnumDecl") if "name" in item)
        yield from ((item["name"], "") for item in clang_ast.find(node, "EnumConstantDecl"))


def _macros(tree: Path, source: str) -> Iterator[tuple[str, str, str]]:
    """File, name and value. Strings, such as annotation keys, must stay the same; numbers, such as limits, may change."""
    file, strings = "", dict[str, str]()
    for line in clang_ast.run(tree, source, "-E", "-dD").splitlines():
        if line.startswith("# "):
            file = line.split('"')[1]
        elif file.startswith(LIBRARY) and (match := re.match(r"#define (\w+)(\(.*?\))?(.*)", line)):
            name, parameters, body = match.groups()
            tokens = [strings.get(token, token) for token in re.findall(r'"(?:\\.|[^"])*"|\w+|\S', body)]
            if tokens and all(token.startswith('"') for token in tokens):
                strings[name] = '"' + "".join(token[1:-1] for token in tokens) + '"'
            if tokens or not name.endswith("_H"):
                yield file, name, re.sub(r"\w+", "_", parameters) if parameters else strings.get(name, "")


def read(tree: Path) -> dict[str, Declaration]:
    headers = _public_headers(tree)
    files, source = {f"{LIBRARY}/{header}": header for header in headers}, _including(headers)
    found = {header: Declaration(tree, header) for header in headers}
    for file, name, value in _macros(tree, source):
        if file in files:
            found[name] = Declaration(tree, files[file], value=value)
    for file, node in clang_ast.declarations(tree, source):
        if file in files:
            found.update({name: Declaration(tree, files[file], use) for name, use in _uses(node)})
    return found


def _is_included(declaration: Declaration, header: str) -> bool:
    return declaration.header == header or (
        f"{LIBRARY}/{declaration.header}" in _dependencies(declaration.tree, header))


@functools.cache
def _dependencies(tree: Path, header: str) -> list[str]:
    return clang_ast.run(tree, _including([header]), "-MM", "-MG").split()


def _compile(tree: Path, uses: dict[str, str]) -> Iterator[str]:
    source = _including(_public_headers(tree)) + "".join(
        f'#line 1 "{name}"\nvoid use_{i}(void) {{ {use} }}\n' for i, (name, use) in enumerate(uses.items()))
    try:
        clang_ast.run(tree, source, *clang_ast.precompiled(), "-fsyntax-only", "-Werror", "-Wconversion", "-Wno-format",
                      "-ferror-limit=0", "-fno-caret-diagnostics")
    except clang_ast.CompileError as error:
        messages = dict(re.findall(r"^(.*?):\d+:\d+: error: (.*)", str(error), re.MULTILINE))
        yield from [f"{name}: {message}" for name, message in messages.items()] or [str(error)]


def breaks(old: dict[str, Declaration], new: dict[str, Declaration]) -> Iterator[str]:
    for name, before in old.items():
        if name not in new:
            yield f"{name}: removed from {LIST if name == before.header else before.header}"
        elif not _is_included(new[name], before.header):
            yield f"{name}: moved to {new[name].header}, which {before.header} does not include"
        elif before.value != new[name].value:
            yield f"{name}: changed from {before.value or 'a constant'} to {new[name].value or 'a constant'}"
    if uses := {name: before.use for name, before in old.items() if before.use and name in new}:
        yield from _compile(next(iter(new.values())).tree, uses)
