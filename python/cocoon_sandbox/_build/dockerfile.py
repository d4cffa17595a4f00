"""Turns a Dockerfile into the stages of a build. Its instructions mean what they do in BuildKit."""
import collections
import contextlib
import dataclasses
import hashlib
import posixpath
import re
from collections.abc import Iterator, Mapping

from e2b_dockerfile_utils import (DockerfileInstruction, ShellLex, chomp_heredoc_content, parse_dockerfile_ast,
                                  parse_heredoc)

from .._errors import BuildError
from . import budget, settings, steps
from .context import Context, has_wildcard, matcher
from .plan import Archive, Image, Stage
from .script import RECORD_BYTES
from .steps import Mount, Step, Word, literal

TEXT_MAX = 1 << 20  # characters of a Dockerfile
STAGES_MAX = 100
_FLAGS = {"FROM": ["platform"], "COPY": ["chown", "chmod", "link", "from"], "ADD": ["chown", "chmod", "link", "unpack"],
          "RUN": ["mount", "network", "security"]}
_MOUNT_ALIASES = {"src": "source", "dst": "target", "destination": "target", "readonly": "ro", "readwrite": "rw"}
_MOUNT_OPTIONS = {"bind": "from source", "cache": "from source id sharing mode uid gid", "tmpfs": "size",
                  "secret": "source id required mode uid gid env", "ssh": "id required mode uid gid"}
_WITHOUT_EFFECT = ("HEALTHCHECK", "MAINTAINER", "ONBUILD", "VOLUME")
_PLATFORM = {side + name: value for side in ("BUILD", "TARGET") for name, value in (
    ("PLATFORM", "linux/amd64"), ("OS", "linux"), ("OSVERSION", ""), ("ARCH", "amd64"), ("VARIANT", ""))}
_AMD64 = re.compile(r"linux|(linux/)?(amd64|x86[-_]64)(/v[1-4])?", re.IGNORECASE)
_PROXY = re.compile("(http|https|ftp|no|all)_proxy", re.IGNORECASE)
_MODE = re.compile(r"0*[0-7]{1,4}|([ugoa]*([-+=][rwxXst]*)+(,|$))*")
_OTHER_SYNTAX = re.compile(r"(#[^=\n]*=.*\n)*?#\s*syntax\s*=\s*(?!\s|(docker\.io/)?docker/dockerfile(-upstream)?\b)", re.IGNORECASE)
_INSTEAD = "build the image with Docker or buildah, and name it in FROM"


@contextlib.contextmanager
def _reading(instruction: DockerfileInstruction) -> Iterator[None]:
    budget.at(place := f"line {instruction.start_line} of the Dockerfile: {instruction.name}")
    try:
        yield
    except (ValueError, OSError, RecursionError) as error:
        raise BuildError(f"{place}: {error}") from None


class Recipe:
    """Its public fields are those of a Plan. `images` has what is known of the images. Raises BuildError.
    It does not limit its own time or memory; Planner does."""

    def __init__(self, text: str, arguments: Mapping[str, str], context: Context, images: Mapping[str, Image],
                 target: str | None = None) -> None:
        budget.at("the Dockerfile")
        try:
            if len(text) > TEXT_MAX or "\0" in text:
                raise ValueError(f"a Dockerfile must have at most {TEXT_MAX} characters, and no NUL")
            tree = parse_dockerfile_ast(text)
        except (ValueError, RecursionError) as error:
            raise BuildError(str(error)) from None
        self.archives: dict[str, Archive] = {}
        self.warnings: list[str] = []
        self._given, self._context, self._images, self._escape = arguments, context, images, tree.escape_token
        self._proxies = {spelling(name): value for name, value in sorted(arguments.items()) if value and _PROXY.fullmatch(name)
                         for spelling in (str.lower, str.upper)}
        self._sections: list[list[DockerfileInstruction]] = []
        self._planned: dict[str, Stage] = {}
        self._global = Stage("", "", arguments={name: arguments.get(name, value) for name, value in _PLATFORM.items()})
        last = next((each.args for each in reversed(tree.instructions) if each.name == "FROM"), [])
        self._global.arguments["TARGETSTAGE"] = target or "".join(last[2:]).lower() or "default"
        for instruction in tree.instructions:
            with _reading(instruction):
                self._sort(instruction)
        if not self._sections:
            raise BuildError("the Dockerfile has no FROM")
        if (number := len(self._sections) - 1 if target is None else self._number_of(target)) is None:
            raise BuildError(f"the Dockerfile has no stage {target!r}")
        if directive := _OTHER_SYNTAX.match(text):
            line = directive[0].count("\n") + 1
            self.warnings.append(f"line {line}: the directive `syntax` has no effect; this file is read as a Dockerfile")
        self._stage(number)
        self.stages = self._joined()

    def _sort(self, instruction: DockerfileInstruction) -> None:
        if instruction.name == "FROM":
            if len(self._sections) == STAGES_MAX:
                raise ValueError(f"a Dockerfile may have {STAGES_MAX} stages")
            self._sections.append([instruction])
        elif self._sections:
            self._sections[-1].append(instruction)
        elif instruction.name == "ARG":
            self._take(self._global, instruction)
        else:
            raise ValueError("only ARG may precede FROM")

    def _joined(self) -> list[Stage]:
        """A stage continues in its parent's guest if no other stage or copy needs the parent."""
        stages, origins = list(self._planned.values()), {archive.origin for archive in self.archives.values()}
        children = collections.Counter(stage.parent for stage in stages)
        for stage in list(stages):
            if (parent := stage.parent) and children[parent] == 1 and parent.key not in origins:
                stage.parent, stage.steps = parent.parent, parent.steps + stage.steps
                stages.remove(parent)
        return stages

    def _number_of(self, name: str, before: int | None = None) -> int | None:
        return max((number for number, section in enumerate(self._sections[:before])
                    if [word.lower() for word in section[0].args[1:]] == ["as", name.lower()]), default=None)

    def _booting(self, key: str, name: str) -> Stage:
        if name == "scratch" or len(name.split()) != 1:
            raise ValueError(f"this needs the name of an image that has a shell, not {name!r}")
        image = self._images.get(name, Image())
        return Stage(key, name, settings=image.settings, variables=dict(image.variables), user=image.user,
                     workdir=image.workdir)

    def _stage(self, number: int) -> Stage:
        if (key := str(number)) in self._planned:
            return self._planned[key]
        first, *others = self._sections[number]
        with _reading(first):
            if not first.args or [word.lower() for word in first.args[1:-1]] != ["as"] and len(first.args) != 1:
                raise ValueError("its arguments are missing or malformed")
            name = self._expand(self._global, first.args[0])
            if (earlier := self._number_of(name, number)) is not None:
                parent = self._stage(earlier)
                if parent.has_triggers:
                    raise ValueError(f"the ONBUILD of {name} is not supported; write its instructions here")
                kept = {each: value for each, value in parent.arguments.items() if each not in parent.variables}
                stage = dataclasses.replace(parent, key=key, parent=parent, steps=[], variables=dict(parent.variables),
                                            arguments=kept, has_own_cmd=False)
            elif _AMD64.fullmatch(platform := self._flags(self._global, first).get("platform", "linux")):
                stage = self._booting(key, name)
                if self._images.get(name, Image()).has_triggers:
                    raise ValueError(f"the ONBUILD instructions of {name} are not supported; run them by building an image "
                                     "from it with Docker or buildah, and name that in FROM")
            else:
                raise ValueError(f"--platform must be linux/amd64, not {platform!r}")
        for instruction in others:
            with _reading(instruction):
                self._take(stage, instruction)
        self._planned[key] = stage
        return stage

    def _origin(self, stage: Stage, name: str) -> str:
        """The key of the stage or image that `from` names."""
        if "$" in name:
            raise ValueError("`from` takes no variable; define a stage with FROM, and name that")
        if (number := int(name) if name.isdecimal() else self._number_of(name)) is None:
            return self._planned.setdefault(name, self._booting(name, name)).key
        if number >= int(stage.key):
            raise ValueError(f"the stage {name} must be defined before this one")
        return self._stage(number).key

    def _warn(self, instruction: DockerfileInstruction, text: str) -> None:
        self.warnings.append(f"line {instruction.start_line}: {text}")

    def _expand(self, stage: Stage, word: str, is_document: bool = False) -> str:
        variables = collections.ChainMap(stage.arguments, stage.variables)
        return str(ShellLex("\\" if is_document else self._escape, env=variables, skip_unset_env=False,
                            skip_process_quotes=is_document).process_word(word))

    def _pairs(self, stage: Stage, words: list[str]) -> dict[str, str]:
        """Of ENV or LABEL."""
        return {_name(self._expand(stage, key)): self._expand(stage, value)
                for key, value in zip(words[::3], words[1::3], strict=True)}

    def _flags(self, stage: Stage, instruction: DockerfileInstruction) -> dict[str, str]:
        flags = dict(flag[2:].partition("=")[::2] for flag in instruction.flags)
        if unknown := [key for key in flags if key not in _FLAGS.get(instruction.name, ())]:
            raise ValueError(f"--{unknown[0]} is not supported; {_INSTEAD}")
        return {key: value if key in ("from", "mount") else self._expand(stage, value) for key, value in flags.items()}

    def _take(self, stage: Stage, instruction: DockerfileInstruction) -> None:
        name, words = instruction.name, instruction.args
        if name in _WITHOUT_EFFECT:
            stage.has_triggers |= name == "ONBUILD"
            return stage.steps.append(Step(f"line {instruction.start_line}: {name} has no effect", steps.NOTHING))
        flags = self._flags(stage, instruction)
        title = f"line {instruction.start_line}: {instruction.original}"
        archives: list[str] = []
        code = steps.NOTHING
        match name, words:
            case "ARG", [_, *_]:
                return self._declare(stage, words)
            case "SHELL", [_, *_] if instruction.json:
                settings.replace(stage, shell=words)
            case "CMD" | "ENTRYPOINT", _:
                settings.set_program(stage, name, words if instruction.json else [*stage.shell, " ".join(words)])
            case "EXPOSE", [_, *_]:
                known = [word for word in words if "$" not in word or stage.image in self._images]
                settings.add_ports(stage, [port for word in known for port in self._expand(stage, word).split()])
            case "LABEL", [_, _, _, *_]:
                settings.add_labels(stage, self._pairs(stage, words))
            case "STOPSIGNAL", [signal]:
                if "$" not in signal or stage.image in self._images:
                    settings.set_stop_signal(stage, self._expand(stage, signal))
            case "RUN", [_, *_]:
                return stage.steps.append(self._run(stage, instruction, flags, title))
            case "ENV", [_, _, _, *_]:
                code = self._set(stage, self._pairs(stage, words))
            case "USER", [account]:
                stage.user = self._expand(stage, account)
                code = steps.user(literal(stage.user))
            case "WORKDIR", [path]:
                path = _located(stage, self._expand(stage, path))
                stage.workdir, code = path if path.startswith("/") else "", steps.workdir(literal(path), _owner(stage.user))
            case "COPY" | "ADD", [_, _, *_]:
                code = self._copy(stage, instruction, flags, archives)
            case "ARG" | "SHELL" | "RUN" | "ENV" | "USER" | "WORKDIR" | "COPY" | "ADD" | "EXPOSE" | "LABEL" | "STOPSIGNAL", _:
                raise ValueError("its arguments are missing or malformed")
            case _:
                raise ValueError(f"this instruction is not supported; {_INSTEAD}")
        return stage.steps.append(Step(title, code, tuple(archives), may_be_slow=bool(archives)))

    def _declare(self, stage: Stage, words: list[str]) -> None:
        for word in words:
            name, has_default, default = word.partition("=")
            if (value := self._given.get(_name(name))) is None:
                value = self._expand(stage, default) if has_default else self._global.arguments.get(name)
            if value is not None:
                stage.arguments[name] = value

    def _set(self, stage: Stage, values: dict[str, str]) -> str:
        for name, value in values.items():
            stage.arguments.pop(name, None)
            stage.variables[name] = value
            stage.recorded_bytes += len(f"env={name}={value}\0".encode(errors="replace"))
        if stage.recorded_bytes > RECORD_BYTES:
            raise ValueError(f"all ENV, USER and WORKDIR exceed {RECORD_BYTES} bytes")
        return "\n".join(steps.variable(name, literal(value)) for name, value in values.items())

    def _archive(self, stage: Stage, instruction: DockerfileInstruction, origin: str | None, patterns: list[str],
                 unpacks: bool = False) -> str:
        if origin:
            origin, sources = self._origin(stage, origin), [posixpath.normpath("/" + each.lstrip("/")) for each in patterns]
            for part in filter(has_wildcard, (part for source in sources for part in source.split("/"))):
                matcher(part)  # the client compiles it again, without a limit
            if instruction.name == "COPY" and stage.image in self._images and {"/", "/var", "/var/lib"} & set(sources):
                self._warn(instruction, "this also copies the empty directories that a guest adds, such as /var/lib/docker")
        else:
            origin, sources = None, self._context.sources(patterns)
        is_mounted = instruction.name == "RUN"
        name = hashlib.sha256(ascii([origin, sources, unpacks, is_mounted]).encode()).hexdigest()
        self.archives.setdefault(name, Archive(f"line {instruction.start_line} of the Dockerfile: {instruction.name}",
                                               origin, sources, unpacks, is_mounted))
        return name

    def _run(self, stage: Stage, instruction: DockerfileInstruction, flags: Mapping[str, str], title: str) -> Step:
        """As in BuildKit, the arguments for proxies invalidate no kept step unless ARG declares them."""
        def code_with(variables: Mapping[str, str]) -> str:
            code = steps.run(instruction.args if instruction.json else [*stage.shell, line], "", variables, mounts)
            return f"{steps.with_program(line, program, code) if program else code}\n{steps.END_PROCESSES}"
        archives: list[str] = []
        if flags.get("network", "default") not in ("default", "host"):
            raise ValueError(f"--network={flags['network']} is not supported; {_INSTEAD}")
        found = [self._mount(stage, instruction, flag.removeprefix("--mount="), archives)
                 for flag in instruction.flags if flag.startswith("--mount")]
        mounts = sorted(filter(None, found), key=lambda mount: (mount.target.count("/") if mount.target != "." else -1))
        line, documents, program = " ".join(instruction.args), instruction.heredocs, ""
        if len(documents) != 1 or not parse_heredoc(line):
            line += "".join(f"\n{document.content}{document.name}" for document in documents)
        elif (line := _text_of(instruction, 0)).startswith("#!"):
            program, line = line, "/dev/pipes/" + posixpath.basename(documents[0].name)
        return Step(title, code_with({**stage.arguments, **self._proxies}), tuple(archives),
                    code_with(stage.arguments) if self._proxies else None, may_be_slow=True,
                    has_cache_mount=any(mount.is_cache for mount in mounts))

    def _mount(self, stage: Stage, instruction: DockerfileInstruction, text: str, archives: list[str]) -> Mount | None:
        options = {}
        for key, has_value, value in (field.partition("=") for field in text.split(",")):
            key = _MOUNT_ALIASES.get(key.lower(), key.lower())
            options[key] = value if key == "from" else self._expand(stage, value) if has_value else "true"
        kind = options.pop("type", "bind").lower()
        if kind not in _MOUNT_OPTIONS or options.keys() - {"target", "ro", "rw", *_MOUNT_OPTIONS[kind].split()}:
            raise ValueError(f"--mount={text} has an unknown type or option")
        if kind in ("secret", "ssh"):
            if _is_true(options.get("required", "false")):
                raise ValueError(f"a required mount of the type {kind} is not supported; see the option `credentials`")
            self._warn(instruction, f"the mount of the type {kind} is absent, as in a Docker build that is not given it")
            return None
        if "$" in text and stage.image not in self._images:  # its variables may be the image's, which are not known yet
            options["target"] = "/unknown"
        if not options.get("target") or (target := _located(stage, options["target"])) == "/":
            raise ValueError("--mount needs a target other than /")
        is_writable = _is_true(options.get("rw", str(kind != "bind"))) if "ro" not in options else not _is_true(options["ro"])
        if kind == "tmpfs":
            if "size" in options:
                self._warn(instruction, "the size of a tmpfs has no effect; it may take half of the memory")
            return Mount(target, Word("''"), is_writable)
        if kind == "cache" and not options.get("from"):
            owner = ":".join(str(int(options.get(key) or 0)) for key in ("uid", "gid"))
            mode = f"{int(options.get('mode') or '755', 8):o}"
            name = hashlib.sha256(ascii([options.get("id") or posixpath.normpath(options["target"]), owner, mode]).encode()).hexdigest()
            return steps.cache_mount(target, is_writable, name, owner, mode)
        if has_wildcard(source := options.get("source") or "."):
            source = re.sub(r"[*?[]", r"[\g<0>]", source)
        archives.append(self._archive(stage, instruction, options.get("from"), [source]))
        return steps.bind_mount(target, is_writable, archives[-1], len(archives))

    def _copy(self, stage: Stage, instruction: DockerfileInstruction, flags: Mapping[str, str], archives: list[str]) -> str:
        *patterns, destination = (self._expand(stage, word) for word in instruction.args
                                  if not (instruction.heredocs and parse_heredoc(word)))
        is_add, owner, mode = instruction.name == "ADD", flags.get("chown", ""), flags.get("chmod", "")
        if is_add and any(re.match(r"\w+://|git@", pattern) for pattern in patterns):
            raise ValueError("a URL is not supported; download it with RUN")
        if not _MODE.fullmatch(mode) or (instruction.heredocs and parse_heredoc(instruction.args[-1])):
            raise ValueError("it needs a destination, and --chmod must be a mode such as 755 or u+x")
        if "link" in flags and flags["link"].lower() != "false":
            self._warn(instruction, "--link has no effect: links in the destination are followed, and its directories keep their owners")
        sources = []
        if patterns:
            unpacks = is_add and _is_true(flags.get("unpack") or "true")
            archives.append(self._archive(stage, instruction, flags.get("from"), patterns, unpacks))
            sources.append(steps.from_archive(archives[0]))
        for number, document in enumerate(instruction.heredocs):
            text = _text_of(instruction, number)
            sources.append(steps.from_text(number, document.name, self._expand(stage, text, True) if document.expand else text))
        path = _located(stage, destination) + ("/" if posixpath.basename(destination) in ("", ".") else "")
        return steps.copy(sources, literal(path), _owner(owner), mode)


def _located(stage: Stage, path: str) -> str:
    """As in Docker, .. does not follow a link."""
    return re.sub("^/+", "/", posixpath.normpath(posixpath.join(stage.workdir, path)))


def _owner(account: str) -> Word:
    return literal(f"{account}:{account}" if account.isdecimal() else account) if account else steps.KEPT_OWNER


def _name(text: str) -> str:
    if not text or "=" in text:
        raise ValueError(f"{text!r} is not the name of a variable or label")
    return text


def _is_true(text: str) -> bool:
    if text.lower() not in ("1", "t", "true", "0", "f", "false"):
        raise ValueError(f"{text!r} is neither true nor false")
    return text[0] in "1tT"


def _text_of(instruction: DockerfileInstruction, number: int) -> str:
    document = instruction.heredocs[number]
    return str(chomp_heredoc_content(document.content) if document.chomp else document.content)
