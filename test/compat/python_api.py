"""The Python client's public names and signatures. The source is parsed, not imported, because the integrations
need their frameworks."""
import ast
import dataclasses
import functools
import re
from collections.abc import Iterator
from pathlib import Path

from mentions import Break, word

Function = ast.FunctionDef | ast.AsyncFunctionDef
REQUIRED, COMPUTED = "required", "computed"  # in place of a default's literal value
HANDLES = ("Sandbox", "Process", "Watch")  # only the client constructs these, from private objects


@dataclasses.dataclass
class Member:
    kind: str = "attribute"
    positional: list[str] = dataclasses.field(default_factory=list)
    keywords: list[str] = dataclasses.field(default_factory=list)
    defaults: dict[str, str] = dataclasses.field(default_factory=dict)  # of all parameters


@functools.cache
def _statements(module: Path) -> list[ast.stmt]:
    return ast.parse(module.read_text()).body


def _defined_names(statement: ast.stmt) -> list[str]:
    if isinstance(statement, Function | ast.ClassDef):
        return [statement.name]
    targets = statement.targets if isinstance(statement, ast.Assign) else (
        [statement.target] if isinstance(statement, ast.AnnAssign) else [])
    return [node.id for target in targets for node in ast.walk(target) if isinstance(node, ast.Name)]


def _resolve(module: Path, name: str) -> tuple[Path, ast.stmt | None]:
    """The definition, through the package's own imports. The last one counts, since overloads precede it."""
    for statement in reversed(_statements(module)):
        if name in _defined_names(statement):
            return module, statement
        if isinstance(statement, ast.ImportFrom) and statement.level:
            origin = module.parents[statement.level - 1].joinpath(*(statement.module or "").split("."))
            origin = origin / "__init__.py" if origin.is_dir() else origin.with_suffix(".py")
            for alias in statement.names:
                if (alias.asname or alias.name) == name:
                    return (module, statement) if origin == module else _resolve(origin, alias.name)
    return module, None


def _default(module: Path, value: ast.expr | None) -> str:
    if value is None:
        return REQUIRED
    if isinstance(value, ast.Name):
        match _resolve(module, value.id):
            case origin, ast.Assign([ast.Name()], constant):
                return _default(origin, constant)
    return COMPUTED if any(isinstance(node, ast.Name) for node in ast.walk(value)) else ast.unparse(value)


def _function(module: Path, function: Function) -> Member:
    decorators, arguments = " ".join(map(ast.unparse, function.decorator_list)), function.args
    if "property" in decorators or ".setter" in decorators:
        return Member()
    positional = [argument.arg for argument in arguments.posonlyargs + arguments.args]
    names = positional + [argument.arg for argument in arguments.kwonlyargs]
    values = [*[None] * (len(positional) - len(arguments.defaults)), *arguments.defaults, *arguments.kw_defaults]
    defaults = {name: _default(module, value) for name, value in zip(names, values, strict=True)}
    defaults.update({stars: COMPUTED for stars, rest in (("*", arguments.vararg), ("**", arguments.kwarg)) if rest})
    is_awaited = isinstance(function, ast.AsyncFunctionDef) and "asynccontextmanager" not in decorators
    return Member("coroutine" if is_awaited else "function", positional, names[len(arguments.posonlyargs):], defaults)


def _member(module: Path, definition: ast.stmt) -> Member:
    return _function(module, definition) if isinstance(definition, Function) else Member()


def _class_members(module: Path, definition: ast.ClassDef) -> dict[str, Member]:
    """With inherited ones. Each base class is a member too, because `except` and isinstance() depend on it."""
    found: dict[str, Member] = {}
    for base in map(ast.unparse, reversed(definition.bases)):
        origin, parent = _resolve(module, base)
        if isinstance(parent, ast.ClassDef):
            found.update(_class_members(origin, parent))
        if parent is None or _is_exported(origin, base):
            found[f"<base {base}>"] = Member()
    fields = {ast.unparse(statement.target): _default(module, statement.value) for statement in definition.body
              if isinstance(statement, ast.AnnAssign)}
    if any(word in ast.unparse(node) for node in definition.decorator_list + definition.bases
           for word in ("dataclass", "NamedTuple", "BaseModel")):
        inherited = found.get("__init__", Member(defaults={"self": REQUIRED})).defaults
        found["__init__"] = Member("function", list(inherited | fields), list(inherited | fields), inherited | fields)
    for node in ast.walk(definition):
        match node:
            case ast.Attribute(ast.Name("self"), name, ast.Store()):
                found[name] = Member()
    for statement in definition.body:
        for name in _defined_names(statement):
            found[name] = _member(module, statement)
    return found


def _exports(module: Path) -> list[str]:
    if isinstance(listed := _resolve(module, "__all__")[1], ast.Assign):
        return list(ast.literal_eval(listed.value))
    return [statement.name for statement in _statements(module)
            if isinstance(statement, Function | ast.ClassDef) and not statement.name.startswith("_")]


def _is_exported(module: Path, name: str) -> bool:
    return name in _exports(module.with_name("__init__.py"))


def _members(module: Path, name: str) -> Iterator[tuple[str, Member]]:
    origin, definition = _resolve(module, name)
    if definition:
        yield name, _member(origin, definition)
    if isinstance(definition, ast.ClassDef):
        for key, member in _class_members(origin, definition).items():
            if key == "__init__" and name not in HANDLES or not key.startswith("_"):
                yield f"{name}.{key}", member
            elif key not in ("__init__", "__doc__") and key.endswith("__"):  # its arguments come from the interpreter
                yield f"{name}.{key}", Member(member.kind)


def read(tree: Path) -> dict[str, Member]:
    """The E2B server's package is a program, so only its flags are an interface."""
    package, found = tree / "python/cocoon_sandbox", {}
    for module in (*package.glob("__init__.py"), *package.glob("[!_]*.py"), *package.glob("integrations/[!_]*.py")):
        prefix = ".".join(module.relative_to(package.parent).with_suffix("").parts).removesuffix(".__init__")
        found.update({f"{prefix}.{key}": member for name in _exports(module) for key, member in _members(module, name)})
    return found


def _changes(old: Member, new: Member) -> Iterator[tuple[str, str]]:
    """Each change, with the argument that it concerns."""
    if old.kind != new.kind:
        yield f"changed from {old.kind} to {new.kind}", ""
    for name, default in old.defaults.items():
        if name not in new.defaults:
            yield f"argument {name} removed", name
        elif name in old.positional and (old.positional.index(name), name) not in enumerate(new.positional):
            yield f"argument {name} lost its position", name
        elif name in old.keywords and name not in new.keywords:
            yield f"argument {name} is now positional-only", name
        elif default != new.defaults[name] and not {default, new.defaults[name]} & {REQUIRED, COMPUTED}:
            yield f"default of {name} changed from {default} to {new.defaults[name]}", name
    for name, default in new.defaults.items():
        if default == REQUIRED and old.defaults.get(name) != REQUIRED:
            yield f"argument {name} is now required", ""


def breaks(old: dict[str, Member], new: dict[str, Member]) -> Iterator[Break]:
    for name, member in old.items():
        for change, argument in _changes(member, new[name]) if name in new else [("removed", "")]:
            yield Break(name, change, argument.strip("*"))


def patterns(name: str) -> list[str]:
    """The last part of the name. A special method or a base class goes by the name of its class."""
    return [word(re.sub(r"\.(__\w+__|<base .*>)$", "", name).rpartition(".")[2])]
