"""Markdown that GitHub and the site render alike, from the plain text of a source."""
import os
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
REFERENCE = ROOT / "docs/reference"
GENERATED = "<!-- Written by hack/generate-docs. Do not edit. -->"
TABLE = r"(?s)<!-- generated: (\w+) ([\w-]+) -->.*?<!-- end -->"  # in a page that is otherwise handwritten
PAGE = r"docs/[a-z0-9/.-]+\.md(?:#[a-z0-9_-]+)?"
# Code that may contain spaces: a string, a list, a mapping, a reference to a variable, or a call with a keyword.
LITERAL = r'"[^"]*"|\[["{][^]]*\]|\{\w+: [^}]*\}+|\$\(\w+\)|\w+\(\w+=[^)]*\)'
# Words that Markdown or a reader would take for prose: flags, paths, variables, placeholders and names in camel case.
CODE = re.compile(r"""(?<![\w/.'-])(
    --?[a-z][\w-]*(?:=[\w,]*\w|/--\w+)?
  | [\w$~/.:<\[{-]*[_*<\[{$=~|\\@](?:[^\s`,;()]|\(\w*\))*(?<![.:])
  | [\w.-]*/[\w./-]*[\w/]
  | (?:[a-z][a-zA-Z0-9]+\.)+[a-z][a-zA-Z]+(?:\(\))?
  | (?!macOS|vCPU|microVM)[a-z]+[A-Z]\w*
  | \w+\(\)
  | \w+(?:,\w+){2,}
  | (?:kubectl\ (?:cocoon\ )?(?:exec|port-forward|wake|list|scale|delete|get\ -o\ wide)|make\ (?:up|down))\b
)""", re.X)


def slug(title: str) -> str:
    """The anchor that GitHub gives a heading."""
    return re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")


def titles(page: pathlib.Path) -> list[str]:
    prose = re.sub(r"^```.*?^```", "", page.read_text(), flags=re.S | re.M)
    return re.findall(r"^#+ (.*)", prose, re.M)


def link(target: str) -> str:
    """A link from a page of the reference to `docs/PAGE.md[#ANCHOR]`, with the title that it has there."""
    path, _, anchor = target.partition("#")
    known = titles(ROOT / path) if (ROOT / path).is_file() else []
    title = next((title for title in known if not anchor or slug(title) == anchor), target)
    return f"[{title}]({os.path.relpath(ROOT / path, REFERENCE)}{'#' if anchor else ''}{anchor})"


def prose(text: str) -> str:
    """One paragraph. The names of pages become links, and text in backticks stays as it is."""
    def convert(part: str) -> str:
        if part.startswith("`"):
            return part
        if re.fullmatch(PAGE, part):
            return link(part)
        return f"`{part}`" if re.fullmatch(LITERAL, part) else CODE.sub(r"`\1`", part)

    return "".join(map(convert, re.split(f"(`[^`]*`|{LITERAL}|{PAGE})", " ".join(text.split()))))


def paragraphs(text: str) -> list[str]:
    return [prose(part) for part in re.split(r"\n\s*\n", text) if part.strip()]


def fenced(language: str, code: str) -> str:
    return f"```{language}\n{code.rstrip()}\n```"


def item(name: str, facts: list[str], text: str, depth: int = 0) -> str:
    """An entry of a list of fields. The site's Markdown needs four spaces for each level."""
    head = f"{'    ' * depth}- **`{name}`**" + (f" ({'; '.join(facts)})" if facts else "")
    return f"{head}<br>{text}" if text else head


def page(title: str, source: str, blocks: list[str]) -> str:
    note = f"*This page is generated from {source}. After a change there, run `hack/generate-docs`.*"
    return "\n\n".join([f"# {title}", GENERATED, *filter(None, blocks), "---", note]) + "\n"
