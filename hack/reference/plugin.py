"""The plugin's page and its man page, from its help. Only the files with the help are compiled, so this needs no build."""
import dataclasses
import functools
import os
import pathlib
import re
import shlex
import subprocess
import tempfile
import textwrap

from .markdown import GENERATED, PAGE, ROOT, fenced, item, page, prose

PRINTER = """#include "args/usage.h"
int main(void) {
    for (int topic = 0; topic <= KC_HELP; topic++) {
        kc_usage_print(topic, stdout);
        putchar(0);
    }
}
"""
FLAG = r"--?[a-z][a-z-]*|-[A-Z]"
FLAGS = re.compile(rf" +((?:(?:{FLAG})(?:\[=\w+\]|=false| [A-Z][A-Z=/\[\]]*)?(?:, )?)+)\s+(.*)", re.S)
# A flag that at least this many commands have is described only once.
COMMON_MIN = 5


@dataclasses.dataclass
class Topic:
    syntax: str
    description: str
    examples: str
    flags: list[tuple[str, str]]
    details: str

    @property
    def name(self) -> str:
        return self.syntax.split()[0]


def parse_flags(text: str) -> list[tuple[str, str]]:
    """Each flag with its description, without the names of commands in front."""
    found = []
    for entry in re.split(r"\n(?= {2,6}-)", text):
        match = FLAGS.fullmatch(entry)
        if not match:
            raise ValueError(f"the plugin's help has a flag in an unknown form: {entry}")
        meaning = re.sub(r"^(?!default)(image load|[a-z-]+)(, [a-z-]+)*: ", "", " ".join(match[2].split()))
        found.append((match[1], meaning if re.match(r"json|host\[", meaning) else meaning[0].upper() + meaning[1:]))
    return found


def parse(text: str) -> Topic:
    """The overview has its commands as the description, and its closing paragraphs as the first details."""
    match = re.fullmatch(r"usage: kubectl cocoon ([^\n]*)\n\n(.*?)\n(?:\nExamples:\n(.*?)\n)?\nFlags:\n(.*?)\n\n(.*?)"
                         r"(?:\nDetails:\n(.*))?", text, re.S)
    if not match:
        raise ValueError(f"the plugin's help has a topic in an unknown form: {text}")
    syntax, description, examples, flags, closing, details = match.groups("")
    if not examples:
        details = re.sub(r"\n +", " ", closing) + "\n" + details
    return Topic(syntax, description, textwrap.dedent(examples), parse_flags(flags), details)


@functools.cache
def read_help() -> tuple[Topic, list[Topic]]:
    """The overview, and the commands in its order."""
    with tempfile.TemporaryDirectory() as folder:
        program = pathlib.Path(folder) / "help"
        subprocess.run([*shlex.split(os.environ.get("CC", "gcc")), "-std=gnu23", "-D_GNU_SOURCE", "-Ikubectl-cocoon",
                        "-Ilibcocoon-common", "-o", program, "kubectl-cocoon/args/usage.c", "kubectl-cocoon/args/details.c",
                        "-xc", "-"], input=PRINTER, text=True, cwd=ROOT, check=True)
        topics = [parse(text) for text in subprocess.check_output([program], text=True).split("\0")[:-1]]
    overview = topics[-1]
    order = re.findall(r"^  ([a-z-]+)", overview.description, re.M)
    return overview, sorted((topic for topic in topics if topic.examples), key=lambda topic: order.index(topic.name))


def common_flags(commands: list[Topic]) -> list[tuple[str, str]]:
    every = [flag for command in commands for flag in command.flags]
    return [flag for flag in dict.fromkeys(every) if every.count(flag) >= COMMON_MIN]


def parts(text: str) -> list[tuple[bool, str]]:
    """Each paragraph, and whether it is an example."""
    return [(part.startswith("  "), textwrap.dedent(part)) for part in text.rstrip().split("\n\n") if part]


def generate_page() -> str:
    def blocks(text: str) -> list[str]:
        return [fenced("text", part) if is_example else prose(part) for is_example, part in parts(text)]

    def flag_list(flags: list[tuple[str, str]]) -> str:
        return "\n".join(item(name, [], prose(meaning) + ".") for name, meaning in flags)

    overview, commands = read_help()
    common = common_flags(commands)
    table, _, names = overview.description.removeprefix("Commands:\n").partition("\nNames ")
    result = ["The plugin creates, enters, changes and deletes sandboxes from the command line. It is one program, `kubectl-cocoon`, which is "
              "[installed](local.md#building-cocoon) anywhere in the `PATH`. `kubectl cocoon help COMMAND` prints the same text as this page.",
              fenced("text", f"kubectl cocoon {overview.syntax}\n\n{table}"), prose(f"Names {names}")]
    for command in commands:
        shared = ", ".join(f"`{re.findall(FLAG, name)[-1]}`" for name, meaning in command.flags if (name, meaning) in common)
        result += [f"## {command.name}", f"`kubectl cocoon {command.syntax}`", prose(command.description),
                   fenced("sh", command.examples), flag_list([flag for flag in command.flags if flag not in common]),
                   shared and f"[Common flags](#common-flags): {shared}.", *blocks(command.details)]
    result += ["## Common flags", flag_list(common), "## All commands", *blocks(overview.details)]
    return page("kubectl cocoon", "the plugin's help in [usage.c](../../kubectl-cocoon/args/usage.c) and [details.c](../../kubectl-cocoon/args/details.c)", result)


def roff(text: str) -> str:
    escaped = text.replace("\\", r"\e").replace("'", r"\(aq")
    # The names of pages stay as they are, so that hack/check-docs can follow them.
    escaped = re.sub(rf"({PAGE})|-", lambda match: match[1] or r"\-", escaped)
    escaped = re.sub(r"`([^`]*)`", r"\\fB\1\\fP", escaped)
    return re.sub(r"^\.", r"\\&.", escaped, flags=re.M)


def generate_man_page() -> str:
    def blocks(text: str) -> list[str]:
        return [f".PP\n.RS 2\n.nf\n{roff(part)}\n.fi\n.RE" if is_example else f".PP\n{roff(part)}" for is_example, part in parts(text)]

    def flag_list(flags: list[tuple[str, str]]) -> list[str]:
        return [f".TP\n.B {roff(name)}\n{roff(meaning)}." for name, meaning in flags]

    overview, commands = read_help()
    common = common_flags(commands)
    lines = [f'.\\" {GENERATED.strip("<!-> ")}', '.TH KUBECTL-COCOON 1 "" "cocoon" "User commands"', ".SH NAME",
             r"kubectl-cocoon \- create, enter, suspend, snapshot, fork and delete cocoon microVMs", ".SH SYNOPSIS",
             f".B kubectl cocoon\n{overview.syntax}", ".SH DESCRIPTION", "A plugin for\n.BR kubectl (1),\nwhich finds it in the PATH.",
             roff("Names " + overview.description.partition("\nNames ")[2]), *blocks(overview.details), ".SH COMMANDS"]
    for command in commands:
        lines += [f'.SS "{roff(command.syntax)}"', roff(command.description), *blocks(textwrap.indent(command.examples, "  ")),
                  *flag_list([flag for flag in command.flags if flag not in common]), *blocks(command.details)]
    lines += [".SH COMMON FLAGS", *flag_list(common), ".SH SEE ALSO", ".BR kubectl (1),\n.BR cocoon-operator (8),\n.BR vk-cocoon (8)"]
    return "\n".join(lines) + "\n"
