"""From a Dockerfile to the steps of a build."""
import collections
import contextlib
import hashlib
import re
from collections.abc import Iterator, Mapping

from e2b_dockerfile_utils import (DockerfileInstruction, ShellLex, chomp_heredoc_content, parse_dockerfile_ast,
                                  parse_heredoc)

from .._errors import BuildError
from . import steps
from .context import Context, path_in_archive
from .steps import Step, literal

TEXT_MAX = 1 << 20  # characters of a Dockerfile, and of a word after its expansion
_FLAGS = {"FROM": ["platform"], "COPY": ["chown", "chmod", "link"], "ADD": ["chown", "chmod", "link"]}
_WITHOUT_EFFECT = ("CMD", "ENTRYPOINT", "EXPOSE", "HEALTHCHECK", "LABEL", "MAINTAINER", "STOPSIGNAL", "VOLUME")
_PLATFORM = {side + name: value for side in ("BUILD", "TARGET")
             for name, value in (("PLATFORM", "linux/amd64"), ("OS", "linux"), ("ARCH", "amd64"))}
_INSTEAD = "build the image with Docker or buildah, and name it in FROM"


@contextlib.contextmanager
def _reading(instruction: DockerfileInstruction) -> Iterator[None]:
    try:
        yield
    except (ValueError, OSError) as error:
        raise BuildError(f"line {instruction.start_line} of the Dockerfile: {instruction.name}: {error}") from None


class Recipe:
    """`image` is that of FROM. `archives` has the sources of each archive that `steps` need.
    `variables` are those of the image, as far as they are known. Raises BuildError."""

    def __init__(self, text: str, arguments: Mapping[str, str], context: Context, variables: Mapping[str, str]) -> None:
        try:
            if len(text) > TEXT_MAX or "\0" in text:
                raise ValueError(f"a Dockerfile must have at most {TEXT_MAX} characters, and no NUL")
            tree = parse_dockerfile_ast(text)
        except ValueError as error:
            raise BuildError(str(error)) from None
        self.image, self.shell = "", ["/bin/sh", "-c"]
        self.steps: list[Step] = []
        self.archives: dict[str, list[str]] = {}
        self._given, self._context, self._escape = arguments, context, tree.escape_token
        self._image_variables, self._global = variables, dict(_PLATFORM)
        self._arguments = self._global
        self._variables: dict[str, str] = {}
        for instruction in tree.instructions:
            with _reading(instruction):
                self._take(instruction)
        if not self.image:
            raise BuildError("the Dockerfile has no FROM")

    def _expand(self, word: str) -> str:
        known = collections.ChainMap(self._variables, self._arguments)
        if len(text := ShellLex(self._escape, env=known, skip_unset_env=False).process_word(word)) > TEXT_MAX:
            raise ValueError(f"a word exceeds {TEXT_MAX} characters")
        return text

    def _take(self, instruction: DockerfileInstruction) -> None:
        name, words = instruction.name, instruction.args
        title = f"line {instruction.start_line}: {instruction.original}"
        if not self.image and name not in ("ARG", "FROM"):
            raise ValueError("only ARG may precede FROM")
        if name in _WITHOUT_EFFECT:
            return self.steps.append(Step(f"line {instruction.start_line}: {name} has no effect", ":"))
        flags = {key: self._expand(value) for key, _, value in (flag[2:].partition("=") for flag in instruction.flags)}
        if unknown := [key for key in flags if key not in _FLAGS.get(name, ())]:
            raise ValueError(f"--{unknown[0]} is not supported; {_INSTEAD}")
        archive = ""
        match name, words:
            case "FROM", [image] | [image, "AS" | "as" | "As", _]:
                return self._from(self._expand(image), flags.get("platform", "linux/amd64"))
            case "ARG", [_, *_]:
                return self._declare(words)
            case "SHELL", [_, *_] if instruction.json:
                self.shell, code = words, ":"
            case "RUN", [_, *_]:
                command = words if instruction.json else [*self.shell, _script_of(instruction)]
                code = steps.run(command, variables=self._arguments)
            case "ENV", [_, _, _, *_]:
                values = {_name(self._expand(key)): self._expand(value)
                          for key, value in zip(words[::3], words[1::3], strict=True)}
                self._variables.update(values)
                code = "\n".join(steps.variable(key, literal(value)) for key, value in values.items())
            case "USER", [account]:
                code = steps.user(literal(self._expand(account)))
            case "WORKDIR", [path]:
                code = steps.workdir(literal(self._expand(path)))
            case "COPY" | "ADD", [_, _, *_]:
                archive, code = self._copy(instruction, flags)
            case "FROM" | "ARG" | "SHELL" | "RUN" | "ENV" | "USER" | "WORKDIR" | "COPY" | "ADD", _:
                raise ValueError("its arguments are missing or malformed")
            case _:
                raise ValueError(f"this instruction is not supported; {_INSTEAD}")
        return self.steps.append(Step(title, code, archive))

    def _from(self, image: str, platform: str) -> None:
        if self.image:
            raise ValueError(f"several stages are not supported; {_INSTEAD}")
        if image == "scratch" or platform != "linux/amd64" or len(image.split()) != 1:
            raise ValueError(f"this needs the name of an image for linux/amd64 that has a shell, not {image!r}")
        self.image, self._arguments, self._variables = image, {}, dict(self._image_variables)

    def _declare(self, words: list[str]) -> None:
        for word in words:
            name, has_default, default = word.partition("=")
            value = self._given.get(_name(name), self._expand(default) if has_default else self._global.get(name))
            if value is not None:
                self._arguments[name] = value

    def _copy(self, instruction: DockerfileInstruction, flags: Mapping[str, str]) -> tuple[str, str]:
        *patterns, destination = map(self._expand, instruction.args)
        is_add, owner, mode = instruction.name == "ADD", flags.get("chown") or "0", flags.get("chmod", "")
        if instruction.heredocs:
            raise ValueError("a here-document is not supported here; write the file with RUN")
        if is_add and any(re.match(r"\w+://|git@", pattern) for pattern in patterns):
            raise ValueError("a URL is not supported; download it with RUN")
        if not re.fullmatch("([0-7]{3,4})?", mode):
            raise ValueError("--chmod must be octal, such as 755")
        sources = self._context.sources(patterns)
        if is_add and any(map(self._context.is_archive, sources)):
            raise ValueError("unpacking an archive is not supported; use COPY, and RUN tar")
        archive = hashlib.sha256(ascii(sources).encode()).hexdigest()
        self.archives[archive] = sources
        return archive, steps.copy(archive, [path_in_archive(*each) for each in enumerate(sources)], literal(destination),
                                   literal(f"{owner}:{owner}" if owner.isdecimal() else owner), mode)


def _name(text: str) -> str:
    if not text or "=" in text:
        raise ValueError(f"{text!r} is not the name of a variable")
    return text


def _script_of(instruction: DockerfileInstruction) -> str:
    """A here-document alone is the script. Any other is left to the shell."""
    line, documents = " ".join(instruction.args), instruction.heredocs
    if len(documents) != 1 or len(line.split()) != 1 or not parse_heredoc(line):
        return line + "".join(f"\n{document.content}{document.name}" for document in documents)
    if documents[0].content.startswith("#!"):
        raise ValueError("a here-document with #! is not supported; pass it to the interpreter, as in RUN python3 <<EOF")
    return chomp_heredoc_content(documents[0].content) if documents[0].chomp else documents[0].content
