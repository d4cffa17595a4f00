"""The page of the Python client's calls, from the docstrings of all that the package exports. It does not import the package."""
import ast
import functools
import re

from .markdown import ROOT, fenced, page, paragraphs

PACKAGE = ROOT / "python/cocoon_sandbox"
EXAMPLE = ROOT / "python/examples/hello.py"
COLUMNS = 80
Definition = ast.FunctionDef | ast.ClassDef


@functools.cache
def module(name: str) -> list[ast.stmt]:
    return ast.parse((PACKAGE / f"{name}.py").read_text()).body


def find(name: str, source: str) -> ast.stmt | None:
    """The statement that defines a name of a module, wherever in the package that is."""
    for node in reversed(module(source)):
        if isinstance(node, ast.ImportFrom) and node.level and node.module and name in (alias.name for alias in node.names):
            return find(name, node.module)
        if isinstance(node, Definition) and node.name == name:
            return node
        if isinstance(node, ast.Assign) and name in re.findall(r"\w+", ast.unparse(node.targets[0])):
            return node
    return None


def exported() -> list[Definition]:
    names = [name for node in module("__init__") if isinstance(node, ast.Assign | ast.AugAssign)
             for name in ast.literal_eval(node.value)]
    return [node for name in names if isinstance(node := find(name, "__init__"), Definition)]


def default_of(node: ast.expr) -> str:
    """A constant is shown by its value."""
    found = find(node.id, "_sandbox") if isinstance(node, ast.Name) else None
    if isinstance(found, ast.Assign) and isinstance(node, ast.Name):
        target, value = found.targets[0], found.value
        if isinstance(target, ast.Tuple) and isinstance(value, ast.Tuple):
            value = value.elts[[*map(ast.unparse, target.elts)].index(node.id)]
        return default_of(value)
    return ast.unparse(node).replace("'", '"')


def signature(function: ast.FunctionDef, name: str) -> str:
    given = function.args
    defaults = [None] * (len(given.args) - len(given.defaults)) + [*given.defaults, *given.kw_defaults]
    words = [argument.arg + (f"={default_of(default)}" if default else "")
             for argument, default in zip(given.args + given.kwonlyargs, defaults, strict=True)]
    if given.kwonlyargs:
        words.insert(len(given.args), "*")
    words = [word for word in words if word != "self"]
    returns = re.sub(r"'|\b(builtins|contextlib)\.", "", ast.unparse(function.returns)) if function.returns else "None"
    end = ")" if returns == "None" else f") -> {returns}"
    lines = [f"{name}("]
    for word in [*(f"{word}, " for word in words[:-1]), "".join(words[-1:]) + end]:
        if len(lines[-1] + word) > COLUMNS:
            lines.append("    ")
        lines[-1] += word
    return "\n".join(map(str.rstrip, lines))


def text_of(node: Definition, name: str) -> list[str]:
    text = ast.get_docstring(node)
    if not text:
        raise ValueError(f"{name} of the Python client needs a docstring")
    return paragraphs(text)


def describe_function(function: ast.FunctionDef, prefix: str = "") -> list[str]:
    name = prefix + function.name
    return [f"### {name}", fenced("python", signature(function, name)), *text_of(function, name)]


def describe_class(node: ast.ClassDef, level: str) -> list[str]:
    functions = {member.name: member for member in node.body if isinstance(member, ast.FunctionDef) and member.name[0] != "_"}
    properties = [member for member in functions.values() if "property" in map(ast.unparse, member.decorator_list)]
    fields = [f"{ast.unparse(member.target)}: {ast.unparse(member.annotation)}" for member in node.body
              if isinstance(member, ast.AnnAssign) and ast.unparse(member.target)[0] != "_"]
    fields += [f"{member.name}: {ast.unparse(member.returns)}" for member in properties if member.returns]
    bases = " and ".join(f"`{ast.unparse(base)}`" for base in node.bases)
    blocks = [f"{level} {node.name}", *text_of(node, node.name), bases and f"It is a subclass of {bases}.",
              fenced("python", "\n".join(fields)) if fields else ""]
    blocks += [f"`{member.name}`: {' '.join(text_of(member, member.name))}" for member in properties if ast.get_docstring(member)]
    for member in functions.values():
        if member not in properties:
            blocks += describe_function(member, f"{node.name}.")
    return blocks


def generate() -> str:
    definitions = exported()
    classes = [node for node in definitions if isinstance(node, ast.ClassDef)]
    errors = [node for node in classes if node.bases]
    records = [node for node in classes if node.decorator_list]
    objects = sorted((node for node in classes if node not in errors + records), key=lambda node: node.name != "Sandbox")
    blocks = ["This page lists all that the package `cocoon_sandbox` exports. Its module `aio` has the same calls as coroutines. "
              "[The Python client](client.md) has the rules that they share, such as the forms of durations, sizes and paths.",
              fenced("python", EXAMPLE.read_text()), "## Functions"]
    for function in sorted((node for node in definitions if isinstance(node, ast.FunctionDef)), key=lambda node: node.lineno):
        blocks += describe_function(function)
    for node in objects:
        blocks += describe_class(node, "##")
    for title, group in (("Results", records), ("Errors", errors)):
        blocks.append(f"## {title}")
        for node in sorted(group, key=lambda node: (node.name != "Error", node.name)):
            blocks += describe_class(node, "###")
    return page("Calls of the Python client", "the docstrings in `python/cocoon_sandbox`", blocks)
