"""The commands that the messages of the plugin, the client and the operator recommend, as their source spells them."""
import ast
import functools
import re
import shlex

from cluster import REPO

FOLDERS = ("cocoon-operator", "kubectl-cocoon", "libcocoon-common", "python/cocoon_sandbox")
HELP_PAGES = ("kubectl-cocoon/args/usage.c", "kubectl-cocoon/args/details.c")
PROGRAM = r"(?:kubectl|helm|cocoon|cocoon-operator|cocoon-sandbox-e2b|docker|make|pip) "
# In backticks, after "run: " or "or: ", or as a line or a string of its own.
COMMAND = re.compile(rf"`({PROGRAM}[^`]*)`|(?:run|or): ({PROGRAM}.*?)(?=, or: |$)|^ *(kubectl [a-z -]+ -n .*)$", re.M)
LITERAL = r'"(?:[^"\\\n]|\\.)*"'
C_TOKEN = re.compile(rf"/\*.*?\*/|'(?:[^'\\]|\\.)+'|((?:{LITERAL})(?:[\s\\]*(?:{LITERAL}|[A-Z][A-Z_]+\b))*)", re.S)


def c_strings(text, shared_macros):
    macros = shared_macros | macros_of(text)
    for token in filter(None, C_TOKEN.findall(text)):
        parts = (macros.get(part, part) for part in re.findall(rf"{LITERAL}|\w+", token))
        yield "".join(part[1:-1] for part in parts if part.startswith('"')).replace('\\"', '"').replace("\\n", "\n")


def macros_of(text):
    return dict(re.findall(rf"^#define (\w+) +({LITERAL})", text, re.M))


def python_strings(node):
    """A value of an f-string becomes %s. Docstrings are no messages."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(part.value if isinstance(part, ast.Constant) else "%s" for part in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from python_strings(child)


@functools.cache
def recommendations():
    """A set of (file, command)."""
    texts = {str(path.relative_to(REPO)): path.read_text() for folder in FOLDERS for path in (REPO / folder).rglob("*")
             if path.suffix in (".c", ".h", ".py")}
    macros = macros_of("".join(text for name, text in texts.items() if name.endswith(".h")))
    return {(name, "".join(groups)) for name, text in texts.items() if name not in HELP_PAGES and re.search(PROGRAM, text)
            for string in (python_strings(ast.parse(text)) if name.endswith(".py") else c_strings(text, macros))
            for groups in COMMAND.findall(string)}


def from_source(file, start, *values):
    """The words of that file's only command with this start, for a message that only a fault or an administrator's mistake brings about."""
    [command] = [command for name, command in recommendations() if name.endswith(file) and command.startswith(start)]
    return shlex.split(command % values)
