"""The programs' commands and flags, from the code that parses them. Usage texts do not count."""
import ast
import json
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

import clang_ast
from clang_ast import Node, children, find
from mentions import word

# Files that parse the flags of a subcommand, which is named after the file or its directory.
SUBCOMMANDS = {"activator": "activator", "apply_crds": "apply-crds"}
PARSER = re.compile(r"(?s)int argc.*(argv\[|commands_main\()|struct (flag|verb|command) \w+\[\]")  # files worth parsing
COMPARISONS = ("strcmp", "cc_text_equal", "cg_equal")
ARGUMENTS = ("argv", "argument", "word", "name")  # the variables in which parsers hold a word of the command line


def _strings(node: Node) -> list[str]:
    return [json.loads(literal["value"]) for literal in find(node, "StringLiteral")]


def _names(node: Node) -> list[str]:
    return [reference["referencedDecl"]["name"] for reference in find(node, "DeclRefExpr")]


def _spellings(flag: Node) -> Iterator[str]:
    """Of a struct flag, which begins with the long name."""
    name, *others = _strings(flag)
    yield "--" + name.lstrip("-")
    yield from (text for text in others if re.fullmatch(r"-\w", text))
    yield from ("-" + chr(letter["value"]) for letter in find(flag, "CharacterLiteral"))


def _command(row: Node) -> Iterator[str]:
    """A row begins with the name, or in cocoon-qemu with group and name. There it also lists the flags."""
    name = " ".join(text for field in children(row)[:2] for text in _strings(field))
    yield name
    for flag in find(row, "CompoundLiteralExpr"):
        yield from (f"{name} {spelling}" for spelling in _spellings(flag))


def _accepted_words(declaration: Node) -> Iterator[str]:
    for table in find(declaration, "VarDecl"):
        rows = children(next(find(table, "InitListExpr"), {})) if table["type"]["qualType"].endswith("]") else []
        for row in rows:
            if table["name"].lower() == "flags":
                yield from _spellings(row)
            elif table["name"].lower().endswith(("verbs", "commands")):
                yield from _command(row)
            elif table["name"] == "names" and "getopt_long" in _names(declaration):
                yield from _spellings(row)
    has_argv = any(parameter.get("name") == "argv" for parameter in find(declaration, "ParmVarDecl"))
    for call in find(declaration, "CallExpr"):
        names = _names(call)
        if len(names) > 1 and names[0] in COMPARISONS and names[1] in ARGUMENTS:
            yield from (text for text in _strings(call) if has_argv or text.startswith("-"))
        elif declaration.get("name") == "check_image" and names[0] in COMPARISONS:  # the plugin's only subcommands
            yield from (f"image {text}" for text in _strings(call))


def _of_c_programs(tree: Path) -> Iterator[str]:
    mains = [*tree.glob("*/main.c"), *tree.glob("vk-cocoon/programs/*/main.c")]
    programs = {main.parent: ("" if main.parents[1] == tree else "cocoon-") + main.parent.name for main in mains}
    guest = [f"-I{directory}" for directory, program in programs.items() if program == "cocoon-guest"]
    for directory, program in programs.items():
        for path in directory.rglob("*.c"):
            parts, source = path.relative_to(directory).with_suffix("").parts, path.read_text()
            if parts[0] == "programs" or not PARSER.search(source):
                continue
            command = f"{program} {SUBCOMMANDS.get(parts[0], '')}".strip()
            for file, node in clang_ast.declarations(tree, source, f"-I{directory}", *guest):
                if file == "<stdin>":
                    yield from (f"{command} {text}" for text in _accepted_words(node))


def _of_argparse(module: ast.Module) -> Iterator[str]:
    loops: dict[str, list[str]] = {}  # the values of the first variable of each loop over literal tuples
    commands: dict[str, list[str]] = {}  # by the variable that holds their parser
    for node in ast.walk(module):
        match node:
            case ast.For(target=ast.Tuple([ast.Name(variable), *_]), iter=ast.Tuple(rows)):
                loops[variable] = [ast.literal_eval(row)[0] for row in rows]
            case ast.Assign([ast.Name(variable)], ast.Call(ast.Attribute(attr="add_parser"), [name, *_])):
                commands[variable] = loops[name.id] if isinstance(name, ast.Name) else [ast.literal_eval(name)]
                yield from commands[variable]
            case ast.Call(ast.Attribute(ast.Name(variable), "add_argument"), spellings, keywords):
                is_required = any(ast.unparse(keyword) == "required=True" for keyword in keywords)
                for command in commands.get(variable, [""]):
                    for spelling in map(ast.literal_eval, spellings):
                        yield f"{command} {spelling}".strip()
                        if spelling.startswith("-") and not is_required:
                            yield f"{command} [{spelling}]".strip()


def _of_python_programs(tree: Path) -> Iterator[str]:
    for project in tree.glob("python/pyproject.toml"):
        fields = tomllib.loads(project.read_text())["project"]
        yield from (f"pip install {fields['name']}[{extra}]" for extra in fields.get("optional-dependencies", ()))
        for program, entry in fields.get("scripts", {}).items():
            path = project.parent / (entry.partition(":")[0].replace(".", "/") + ".py")
            yield from (f"{program} {text}" for text in _of_argparse(ast.parse(path.read_text())))


def read(tree: Path) -> set[str]:
    """Such as "cocoon-qemu vm run --cpu". An optional flag of a Python program is also listed in brackets."""
    return {*_of_c_programs(tree), *_of_python_programs(tree)}


def patterns(name: str) -> list[str]:
    """The program and the last word. Users call kubectl-cocoon as `kubectl cocoon`."""
    program, *_, last = name.split()
    if program == "pip":
        return [rf"\[(?:\w+,)*{last.rstrip(']').partition('[')[2]}[],]"]
    return [word(program).replace(r"kubectl\-", "kubectl[- ]"), word(last.strip("[]"))]
