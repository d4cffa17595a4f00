"""The blocking interface. Each call runs the coroutine of the same name in `aio`.
hack/python-blocking generates this file: edit the coroutines, and then run that."""
import builtins
import contextlib
import datetime
from collections.abc import Callable, Mapping, Sequence
from typing import Any, overload

from kubernetes.client import ApiClient

from . import aio
from ._cells import CELL_BYTES, Cell, Display
from ._changes import Change
from ._execute import User
from ._forward import forward
from ._kernels import Context
from ._labels import Selector
from ._objects import TIMEOUT
from ._paths import Path
from ._process import OUTPUT_BYTES
from ._programs import COLUMNS, ROWS
from ._reboot import Reboot
from ._results import FileInfo, Output, Result
from ._snapshots import Snapshot
from ._specs import Names
from ._streams import Input, Sink
from ._summary import Summary
from ._values import Duration, Moment, Size, Variables, Word
from ._waiting import run_blocking
from ._watch import FileEvent


class Process:
    """From Sandbox.start(), process() or processes(). A timeout or an error of a call leaves it running.

    `command` is the start of its command line, and `exit_code` is None until a call has seen its end.
    Each object reads the output once, for one reader at a time. A process takes one writer at a time."""

    def __init__(self, process: aio.Process) -> None:
        self.aio, self.id, self.pid, self.command = process, process.id, process.pid, process.command

    def __repr__(self) -> str:
        return repr(self.aio)

    @property
    def exit_code(self) -> int | None:
        """None until a call has seen its end."""
        return self.aio.exit_code

    def wait(self, *, timeout: Duration | None = TIMEOUT, check: bool = False, limit: Size | None = OUTPUT_BYTES,
             truncate: bool = False, on_stdout: Sink | None = None, on_stderr: Sink | None = None) -> Result:
        """Its exit code, with the output that this object has not read yet. The options are those of run()."""
        return run_blocking(self.aio.wait(timeout=timeout, check=check, limit=limit, truncate=truncate,
                                          on_stdout=on_stdout, on_stderr=on_stderr))

    def read(self, *, wait: bool = True, timeout: Duration | None = TIMEOUT) -> Output:
        """The output since the last read. With `wait`, it returns only when there is some or the process has ended."""
        return run_blocking(self.aio.read(wait=wait, timeout=timeout))

    def poll(self, *, timeout: Duration | None = TIMEOUT) -> int | None:
        """Its exit code, or None while it runs."""
        return run_blocking(self.aio.poll(timeout=timeout))

    def write(self, data: Input, *, timeout: Duration | None = TIMEOUT) -> None:
        """Writes to its input, and returns when its pipe or terminal has taken the data."""
        run_blocking(self.aio.write(data, timeout=timeout))

    def close_stdin(self, *, timeout: Duration | None = TIMEOUT) -> None:
        """Ends its input. A terminal gets Ctrl-D, which a line editor such as Bash's ignores in an unfinished line."""
        run_blocking(self.aio.close_stdin(timeout=timeout))

    def resize(self, rows: int, columns: int, *, timeout: Duration | None = TIMEOUT) -> None:
        """Sets the size of its terminal, if it has one."""
        run_blocking(self.aio.resize(rows, columns, timeout=timeout))

    def signal(self, number: int | str = "TERM", *, timeout: Duration | None = TIMEOUT) -> None:
        """Sends a signal to its process group: a name such as "INT", signal.SIGINT, or its number on Linux."""
        run_blocking(self.aio.signal(number, timeout=timeout))

    def kill(self, *, timeout: Duration | None = TIMEOUT) -> None:
        """Kills it and its descendants, and returns when it has ended."""
        run_blocking(self.aio.kill(timeout=timeout))


class Watch:
    """From Sandbox.watch(). It collects events also while no call reads, and through a pause or a move.
    For one reader at a time. A `for` loop waits without a time limit. The end of a `with` block closes it.

    The guest ends a watch that is not read for 24 hours. After a reboot, read() raises CommandLost."""

    def __init__(self, watch: aio.Watch) -> None:
        self.aio, self.path = watch, watch.path

    def __repr__(self) -> str:
        return repr(self.aio)

    def __enter__(self) -> "Watch":
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        run_blocking(self.aio.__aexit__(kind, error, traceback))

    def __iter__(self) -> "Watch":
        return self

    def __next__(self) -> FileEvent:
        return run_blocking(self.aio.__anext__())

    def read(self, *, wait: bool = True, timeout: Duration | None = TIMEOUT) -> builtins.list[FileEvent]:
        """The next events, oldest first. With `wait` there is at least one; without it, none means that all changes
        before this call have been reported. After its last event, a removed directory raises FileNotFoundError."""
        return run_blocking(self.aio.read(wait=wait, timeout=timeout))

    def close(self, *, timeout: Duration | None = TIMEOUT) -> None:
        """Ends the watch, if it still exists."""
        run_blocking(self.aio.close(timeout=timeout))


class Sandbox:
    """A microVM. If it is from claim(), create() or fork(), the end of a `with` block deletes it. If it is from
    attach() or sandboxes(), that only closes the connection.
    Tasks and threads may share it. Once it is gone, its calls raise SandboxGone, also if a new sandbox has its name.

    `name` is that of its CocoonClaim, or else of its CocoonSet. `set_name` and `pod_name` are those of the set and
    its main pod. In paths, a leading ~ is the home directory."""

    def __init__(self, box: aio.Sandbox) -> None:
        self.aio, self.name, self.namespace = box, box.name, box.namespace
        self.set_name, self.pod_name = box.set_name, box.pod_name

    def __repr__(self) -> str:
        return repr(self.aio)

    def __enter__(self) -> "Sandbox":
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        run_blocking(self.aio.__aexit__(kind, error, traceback))

    def run(self, command: Sequence[Word], *, stdin: Input | None = b"", cwd: Path | None = ".",
            env: Variables | None = None, user: User = None, timeout: Duration | None = TIMEOUT, check: bool = False,
            limit: Size | None = OUTPUT_BYTES, truncate: bool = False, on_stdout: Sink | None = None,
            on_stderr: Sink | None = None) -> Result:
        """Runs a program at most once, also through a pause or a move. Nothing in the arguments is expanded.

        Each stream is passed to its callback as it arrives, or else kept up to `limit` bytes. More is an error, or
        with `truncate` is discarded. Any exception kills the command and its children. With `check`, an exit code
        other than 0 is a CommandError.

        `stdin` is bytes, a string or a seekable binary file. `cwd`, `env` and `user` override the image's WORKDIR,
        the sandbox's variables and the image's USER. `user` is name[:group] or a number. A callback gets its stream
        without a limit. See docs/reference/client.md#commands."""
        return run_blocking(self.aio.run(command, stdin=stdin, cwd=cwd, env=env, user=user, timeout=timeout,
                                         check=check, limit=limit, truncate=truncate, on_stdout=on_stdout,
                                         on_stderr=on_stderr))

    def shell(self, text: str, *, stdin: Input | None = b"", cwd: Path | None = ".", env: Variables | None = None,
              user: User = None, timeout: Duration | None = TIMEOUT, check: bool = False,
              limit: Size | None = OUTPUT_BYTES, truncate: bool = False, on_stdout: Sink | None = None,
              on_stderr: Sink | None = None) -> Result:
        """As run(), for a script. It is given to bash if the image has that, and else to sh."""
        return run_blocking(self.aio.shell(text, stdin=stdin, cwd=cwd, env=env, user=user, timeout=timeout, check=check,
                                           limit=limit, truncate=truncate, on_stdout=on_stdout, on_stderr=on_stderr))

    def start(self, command: Sequence[Word], *, cwd: Path | None = ".", env: Variables | None = None, user: User = None,
              terminal: tuple[int, int] | bool | None = None, lifetime: Duration | None = None,
              timeout: Duration | None = TIMEOUT) -> Process:
        """Starts a program that outlives this one, with its input open. One that cannot start is a CommandError.

        `terminal` is True or (rows, columns). The guest kills the process after `lifetime`. `timeout` limits only
        the start."""
        made = run_blocking(self.aio.start(command, cwd=cwd, env=env, user=user, terminal=terminal, lifetime=lifetime,
                                           timeout=timeout))
        return Process(made)

    def terminal(self, rows: int = ROWS, columns: int = COLUMNS, *, cwd: Path | None = ".",
                 env: Variables | None = None, user: User = None, timeout: Duration | None = TIMEOUT) -> Process:
        """Starts an interactive bash, or else sh, on a terminal. For Ctrl-C, write the byte 3."""
        made = run_blocking(self.aio.terminal(rows, columns, cwd=cwd, env=env, user=user, timeout=timeout))
        return Process(made)

    def processes(self, *, timeout: Duration | None = TIMEOUT) -> builtins.list[Process]:
        """Those that any client has started in this sandbox, oldest first, with the ended ones that the guest still
        remembers."""
        made = run_blocking(self.aio.processes(timeout=timeout))
        return [Process(each) for each in made]

    def process(self, process_id: str | int, *, timeout: Duration | None = TIMEOUT) -> Process:
        """The process whose `id` that is, or the newest with that `pid`. It reads from the oldest output that the
        guest has kept."""
        made = run_blocking(self.aio.process(process_id, timeout=timeout))
        return Process(made)

    def run_code(self, code: str, *, language: str | None = None, context: Context | str | None = None,
                 env: Variables | None = None, timeout: Duration | None = TIMEOUT, limit: Size | None = CELL_BYTES,
                 on_stdout: Callable[[str], object] | None = None, on_stderr: Callable[[str], object] | None = None,
                 on_result: Callable[[Display], object] | None = None) -> Cell:
        """Runs a cell as a notebook does: at most once, also through a pause or a move. Its variables stay for the
        next cell of that context, or else of that language, by default Python. `env` is for this cell alone.

        Output is passed to its callback as it arrives, or else kept up to `limit` bytes. An exception in the code is
        the result's `error`. Any exception of this call interrupts the cell. The image needs a kernel.
        See docs/reference/client.md#cells."""
        return run_blocking(self.aio.run_code(code, language=language, context=context, env=env, timeout=timeout,
                                              limit=limit, on_stdout=on_stdout, on_stderr=on_stderr,
                                              on_result=on_result))

    def create_context(self, language: str | None = None, *, cwd: Path | None = None,
                       timeout: Duration | None = TIMEOUT) -> Context:
        """Starts another kernel, by default for Python. Cells of different contexts run concurrently."""
        return run_blocking(self.aio.create_context(language, cwd=cwd, timeout=timeout))

    def contexts(self, *, timeout: Duration | None = TIMEOUT) -> builtins.list[Context]:
        """Oldest first, with the default one of each language that has been used."""
        return run_blocking(self.aio.contexts(timeout=timeout))

    def interrupt(self, context: Context | str | None = None, *, timeout: Duration | None = TIMEOUT) -> None:
        """Has the effect of Ctrl-C on the cell that runs in that context, by default Python's. Variables stay."""
        run_blocking(self.aio.interrupt(context, timeout=timeout))

    def restart_context(self, context: Context | str | None = None, *, timeout: Duration | None = TIMEOUT) -> None:
        """Replaces the kernel of that context, by default Python's. Its variables and its running cell are lost."""
        run_blocking(self.aio.restart_context(context, timeout=timeout))

    def remove_context(self, context: Context | str, *, timeout: Duration | None = TIMEOUT) -> None:
        """Ends its kernel."""
        run_blocking(self.aio.remove_context(context, timeout=timeout))

    def read(self, path: Path, *, limit: Size | None = 256 << 20, user: User = None,
             timeout: Duration | None = TIMEOUT) -> bytes:
        """The whole file. One of more than `limit` bytes raises OutputTooLarge."""
        return run_blocking(self.aio.read(path, limit=limit, user=user, timeout=timeout))

    def write(self, path: Path, data: Input, *, mode: int | str | None = None, in_place: bool = False,
              user: User = None, timeout: Duration | None = TIMEOUT) -> None:
        """Replaces the file, or a symbolic link, atomically, and creates its directories. A mount point such as
        /etc/hosts is written in place. The file keeps its owner, and the mode defaults to that of the old file, or
        0o644. `in_place` writes as a shell's > does: through links, also to devices, and not atomically."""
        run_blocking(self.aio.write(path, data, mode=mode, in_place=in_place, user=user, timeout=timeout))

    def list(self, path: Path = ".", *, limit: Size | None = 16 << 20, user: User = None,
             timeout: Duration | None = TIMEOUT) -> builtins.list[FileInfo]:
        """A directory's entries, by name. Links are not followed. An entry takes its name and about 40 bytes of
        `limit`."""
        return run_blocking(self.aio.list(path, limit=limit, user=user, timeout=timeout))

    def stat(self, path: Path, *, follow_symlinks: bool = True, user: User = None,
             timeout: Duration | None = TIMEOUT) -> FileInfo:
        """The type, size, mode, owner and time of a file. A missing one raises FileNotFoundError."""
        return run_blocking(self.aio.stat(path, follow_symlinks=follow_symlinks, user=user, timeout=timeout))

    def mkdir(self, path: Path, *, user: User = None, timeout: Duration | None = TIMEOUT) -> None:
        """Creates a directory with its parents. It may exist."""
        run_blocking(self.aio.mkdir(path, user=user, timeout=timeout))

    def remove(self, path: Path, *, recursive: bool = False, user: User = None,
               timeout: Duration | None = TIMEOUT) -> None:
        """Removes a file, a link or an empty directory; with `recursive`, any directory. Links are not followed."""
        run_blocking(self.aio.remove(path, recursive=recursive, user=user, timeout=timeout))

    def rename(self, path: Path, destination: Path, *, user: User = None, timeout: Duration | None = TIMEOUT) -> None:
        """Moves a file, link or directory to exactly `destination`, atomically, and creates the directories before it.
        It replaces a file or an empty directory there. Both paths must be on one file system."""
        run_blocking(self.aio.rename(path, destination, user=user, timeout=timeout))

    def watch(self, path: Path = ".", *, recursive: bool = False, user: User = None,
              timeout: Duration | None = TIMEOUT) -> Watch:
        """Collects the changes in a directory from now on; with `recursive`, also in all directories below it.
        Links in it are not followed. `timeout` limits only the start."""
        made = run_blocking(self.aio.watch(path, recursive=recursive, user=user, timeout=timeout))
        return Watch(made)

    def upload(self, local: Path, remote: Path, *, user: User = None, timeout: Duration | None = TIMEOUT) -> None:
        """Streams a file or a directory to the path `remote`. A directory is merged into an existing one.
        A file goes into `remote` if that ends with a slash, or is "." or "~".

        Links and modes are kept. Files get the present time, and existing ones keep their owner and mode. A single
        file is written through a symbolic link, and a file of a directory replaces it.

        If an entry cannot be copied, the others still are, and the call then raises an error that names it.
        The default `timeout` starts again after each MiB."""
        run_blocking(self.aio.upload(local, remote, user=user, timeout=timeout))

    def download(self, remote: Path, local: Path, *, limit: Size | None = 4 << 30, user: User = None,
                 timeout: Duration | None = TIMEOUT) -> None:
        """Streams a file or a directory of up to `limit` bytes to the path `local`, and writes nowhere else.

        A directory is merged into an existing one, without the links that could lead outside it. A file goes into
        `local` if that ends with a slash, as "~/" does, or is ".".

        Links, modes, times and failures are treated as by upload(). Each entry counts 4 KiB more towards `limit`.
        See docs/reference/client.md#files."""
        run_blocking(self.aio.download(remote, local, limit=limit, user=user, timeout=timeout))

    def changes(self, path: Path = "/", *, limit: Size | None = 32 << 20,
                timeout: Duration | None = TIMEOUT) -> builtins.list[Change]:
        """What was added, changed or deleted since the image, at or below the absolute `path`, sorted by path. Times,
        mounts and Cocoon's own files do not count. Root in the guest can hide a change.

        Symbolic links in `path` are followed, and count themselves. Paths of more than 4,095 bytes are left out with a
        warning, and their directory is listed.
        A change takes its path and about 8 bytes of `limit`. See docs/reference/guests.md#changes-and-exports."""
        return run_blocking(self.aio.changes(path, limit=limit, timeout=timeout))

    def export(self, file: Path, *, name: str | None = None, limit: Size | None = 64 << 30,
               timeout: Duration | None = 3600) -> str:
        """Streams up to `limit` bytes of the sandbox's files into `file`, as an image for `docker load` and
        `kubectl cocoon image load`. Returns the image's `name`, by default the sandbox's with the tag latest.
        Files that exceed `limit` or the free space, and a path of more than 4,095 bytes, are refused before the
        transfer. A sparse file takes its full size. After an error, `file` is as it was.

        The image has the sandbox's variables, user, working directory and its image's command. It lacks mounts, the
        variables from Secrets and the CA for credentials. Programs keep running, so stop those that write files.
        See docs/reference/guests.md#changes-and-exports."""
        return run_blocking(self.aio.export(file, name=name, limit=limit, timeout=timeout))

    @property
    def summary(self) -> Summary:
        """Its state, maker, size, last use and end, as this object last read them. refresh() reads them again."""
        return self.aio.summary

    def forward(self, port: int | str, *, local_port: int | str | None = 0) -> contextlib.AbstractContextManager[int]:
        """For a `with` block: a port on 127.0.0.1 that leads to `port` at the guest's address, or else on its
        loopback. A connection that fails is reset, and the cause is logged.

        Every user of your machine can connect to it, and it serves 64 connections at a time. A pause or a move
        breaks them. After a half-close, a connection is reset when the guest is silent for 60 s."""
        return forward(self.aio._objects, port, local_port)

    def refresh(self, *, timeout: Duration | None = TIMEOUT) -> Summary:
        """Reads `summary` again, and returns it. This does not count as a use of the sandbox."""
        return run_blocking(self.aio.refresh(timeout=timeout))

    def pause(self, *, wait: bool = True, timeout: Duration | None = TIMEOUT) -> None:
        """Returns when the guest's memory and disk are in the registry. A timeout does not undo the request.
        Calls that are under way wait for resume(); new ones raise Paused.

        With wait=False, it returns when the pause has begun. Until the upload ends, only the guest's host has its
        state, and resume() cancels the upload."""
        run_blocking(self.aio.pause(wait=wait, timeout=timeout))

    def resume(self, *, timeout: Duration | None = TIMEOUT) -> None:
        """Returns when the sandbox is Ready again. Also resumes a set that is suspended for idleness."""
        run_blocking(self.aio.resume(timeout=timeout))

    def reboot(self, *, memory: Size | None = None, cpu: float | str | None = None, storage: Size | None = None,
               timeout: Duration | None = TIMEOUT) -> Reboot:
        """Boots the guest from its own disk, with any size that is given, and returns when it is Ready. Its files stay.
        Its memory is lost, so earlier commands and processes raise CommandLost. It also resumes a paused sandbox.
        Only the start command gets its stop signal first, and ten seconds to end.

        A guest that cannot sync its files boots as after a power cut: a warning is logged, and the result's `synced`
        is False. What cannot work, such as less storage, raises ConditionError and changes nothing. It needs the right
        to edit the set. A timeout does not undo a reboot that has begun."""
        return run_blocking(self.aio.reboot(memory=memory, cpu=cpu, storage=storage, timeout=timeout))

    def set_domains(self, names: Names, *, timeout: Duration | None = TIMEOUT) -> None:
        """Replaces the domain list, and returns when the host enforces it. Connections to other names are cut off.
        An empty list closes the network, and None removes the list. A paused guest gets the list before it runs.
        It needs the right to edit the set. A timeout does not undo the edit.
        See docs/reference/client.md#changing-the-domain-list."""
        run_blocking(self.aio.set_domains(names, timeout=timeout))

    def snapshot(self, name: str | None = None, *, ttl: Duration | None = None, labels: Variables | None = None,
                 timeout: Duration | None = TIMEOUT) -> str:
        """Returns the name of a new CocoonSnapshot once it is ready. It outlives the sandbox, and expires after
        `ttl`. snapshots() selects by `labels`, which are not inherited from the sandbox. A name that another snapshot
        or a build has raises NameTaken."""
        return run_blocking(self.aio.snapshot(name, ttl=ttl, labels=labels, timeout=timeout))

    def snapshots(self, *, labels: Selector | None = None,
                  timeout: Duration | None = TIMEOUT) -> builtins.list[Snapshot]:
        """Those of snapshots() that have this sandbox's `set_name`, which includes those of an earlier sandbox of the same
        name."""
        return run_blocking(self.aio.snapshots(labels=labels, timeout=timeout))

    def restore(self, snapshot: str | Snapshot, *, timeout: Duration | None = TIMEOUT) -> str | None:
        """Rolls the guest's memory and disk back to a snapshot or a named build, and returns when it is Ready. It also
        resumes a paused sandbox. The result names a snapshot of the replaced state, which is kept for a day, or until
        the sandbox is deleted; it is None if the guest had no state. Calls that are under way raise CommandLost.

        The snapshot may be of another sandbox with the same image and no more memory. This sandbox keeps its own spec,
        and so its own restrictions. It needs the right to edit the set.

        A snapshot that does not fit raises ConditionError. After an error, timeout or interrupt, the request is
        cancelled unless the guest is already being replaced, and the message says which."""
        return run_blocking(self.aio.restore(snapshot, timeout=timeout))

    @overload
    def fork(self, count: None = None, *, name: str | None = None, labels: Variables | None = None,
             accept_missing_policies: bool = False, timeout: Duration | None = TIMEOUT) -> "Sandbox": ...

    @overload
    def fork(self, count: int, *, name: str | None = None, labels: Variables | None = None,
             accept_missing_policies: bool = False, timeout: Duration | None = TIMEOUT) -> "builtins.list[Sandbox]": ...

    def fork(self, count: int | None = None, *, name: str | None = None, labels: Variables | None = None,
             accept_missing_policies: bool = False,
             timeout: Duration | None = TIMEOUT) -> "Sandbox | builtins.list[Sandbox]":
        """A new sandbox with a copy of this one's memory and disk, including its secrets, and with its variables,
        labels, pod labels, domain list and time limits. Running programs continue in both, but only this one reports on
        them. `name` and `labels` are as for claim(). If a NetworkPolicy selects this sandbox and would miss the fork,
        the call raises ConditionError, unless `accept_missing_policies` is set.

        With `count`, from 1 to 1000, it returns a list of that many forks of one snapshot, which start concurrently.
        They are named NAME-1, NAME-2 and so on. After an error or interrupt, all of them are deleted.

        A fork usually runs on its source's host; see docs/reference/snapshots.md#forks-from-a-local-capture."""
        made: Any = run_blocking(self.aio.fork(count, name=name, labels=labels,
                                               accept_missing_policies=accept_missing_policies, timeout=timeout))
        return Sandbox(made) if isinstance(made, aio.Sandbox) else [Sandbox(each) for each in made]

    def extend(self, until: Moment, *, timeout: Duration | None = TIMEOUT) -> datetime.datetime:
        """Sets when the cluster deletes the sandbox: at a time, or after a duration from now. Returns the time in
        force, which is earlier if the pool's maxClaimDuration ends first.
        See docs/reference/sets.md#time-limits."""
        return run_blocking(self.aio.extend(until, timeout=timeout))

    def delete(self) -> None:
        """Deletes the sandbox, if it still exists. The cluster then deletes the guest, also a paused one."""
        run_blocking(self.aio.delete())


def claim(pool: str, *, name: str | None = None, labels: Variables | None = None, env: Variables | None = None,
          secrets: Names = (), config_maps: Names = (), pod_labels: Variables | None = None,
          shutdown_time: Moment | None = None, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
          api_client: ApiClient | None = None, sessions: bool | None = None,
          credentials: Mapping[str, str] | None = None, domains: Names = None) -> Sandbox:
    """Takes a guest from a CocoonPool, and returns when it is Ready. After an error or interrupt, the claim is deleted.

    `name` has up to 63 characters, and is random by default. If another sandbox has it, the call raises NameTaken; it
    waits for one that is being deleted. `labels` are for sandboxes() and `kubectl cocoon list -l`. Only `pod_labels`
    reach the pod, where a NetworkPolicy can select them.

    The keys of `config_maps`, `secrets` and `env` become its variables; the last wins. The cluster deletes the sandbox
    at `shutdown_time`, which is a time or a duration such as "2h". Without `api_client`, cluster and namespace come
    from the kubeconfig, or else from the pod. With sessions=False, each command is an exec of its own, which audit
    logs show.

    `credentials` maps domains that have a credential in the pool to the names of Secrets that replace it.
    With `domains`, such as ["api.example.com", "*.example.com:80"], the guest reaches only those names, which the pool must
    allow too. An empty list allows none."""
    made = run_blocking(aio.claim(pool, name=name, labels=labels, env=env, secrets=secrets, config_maps=config_maps,
                                  pod_labels=pod_labels, shutdown_time=shutdown_time, timeout=timeout,
                                  namespace=namespace, api_client=api_client, sessions=sessions,
                                  credentials=credentials, domains=domains))
    return Sandbox(made)


def create(image: str | None = None, *, name: str | None = None, labels: Variables | None = None,
           cpu: float | str | None = None, memory: Size | None = None, storage: Size | None = None,
           spec: Mapping[str, object] | None = None, env: Variables | None = None, secrets: Names = (),
           config_maps: Names = (), pod_labels: Variables | None = None, shutdown_time: Moment | None = None,
           timeout: Duration | None = TIMEOUT, namespace: str | None = None, api_client: ApiClient | None = None,
           sessions: bool | None = None, credentials: Mapping[str, str] | None = None, domains: Names = None,
           snapshot: str | Snapshot | None = None, idle: Duration | None = None,
           mounts: Mapping[str, str] | None = None, accept_missing_policies: bool = False) -> Sandbox:
    """Boots a container image in a CocoonSet of its own, without a pool. `cpu` is a number such as 2, and `memory`
    and the disk's `storage` are sizes such as "4Gi" or "4GB". After `idle` without use, such as "10m", the guest is
    suspended until the next call. `spec` has further fields of the set's spec. The sandbox admits no connection over
    the network but at the ports of its `service`, unless that spec has a false `denyIngress`.
    The other options are those of claim().

    `mounts` maps directories of the guest to images whose files appear there read-only, as in {"/data": "weights:v1"}.

    `credentials` maps domains to the names of Secrets, whose key the host adds to HTTPS requests. The guest then
    reaches only these domains and those of `domains` or `spec`.

    With `snapshot` instead of `image`, it starts a copy of that snapshot or named build. The copy has its size,
    pod labels, variables and restrictions, so `cpu`, `memory`, `storage`, `mounts` and `spec` are refused. `env`, `secrets`,
    `config_maps`, `pod_labels` and `credentials` add to the snapshot's, and `domains` replaces its list and
    credentials. A build passes on no credential or Secret. `accept_missing_policies` is as for Sandbox.fork().
    See docs/reference/snapshots.md#what-a-fork-inherits.

    Root's password is locked. Set `shutdown_time`, or a client that is killed leaves the sandbox running. See
    docs/reference/guests.md#images."""
    made = run_blocking(aio.create(image, name=name, labels=labels, cpu=cpu, memory=memory, storage=storage, spec=spec,
                                   env=env, secrets=secrets, config_maps=config_maps, pod_labels=pod_labels,
                                   shutdown_time=shutdown_time, timeout=timeout, namespace=namespace,
                                   api_client=api_client, sessions=sessions, credentials=credentials, domains=domains,
                                   snapshot=snapshot, idle=idle, mounts=mounts,
                                   accept_missing_policies=accept_missing_policies))
    return Sandbox(made)


def build(context: Path = ".", *, dockerfile: Path = "Dockerfile", args: Variables | None = None,
          cpu: float | str | None = None, memory: Size | None = None, spec: Mapping[str, object] | None = None,
          storage: Size | None = None, mounts: Mapping[str, str] | None = None, pod_labels: Variables | None = None,
          credentials: Mapping[str, str] | None = None, domains: Names = None, command: str | None = None,
          ready: str | None = None, force: bool = False, on_log: Callable[[str], object] | None = None,
          timeout: Duration | None = 3600, namespace: str | None = None, api_client: ApiClient | None = None,
          target: str | None = None, systemd: bool = False, name: Names = None, keep_failed: bool = False) -> str:
    """Runs the steps of a Dockerfile in a guest, and returns the name of a snapshot for create(snapshot=...).
    Unless `force` is set, it reuses an equal build and the steps that earlier builds have kept. It boots each image
    first, to find out whether that, a mount, a ConfigMap or a Secret has changed. It needs the extra `build`, and
    raises BuildError.

    create(snapshot=...) also takes `name`, or each of a list, which moves here from an earlier build. With
    `keep_failed`, the guest of a failed step stays for an hour, and the error's `sandbox` names it.

    `dockerfile` is relative to the directory `context`, and `args` has values for ARG. `on_log` gets each line of the
    log, which otherwise goes to standard error. After the steps, the script `command` is started and keeps running, and
    the script `ready` is repeated until it succeeds. With `systemd`, the image's systemd becomes the init before them.
    `target` names the stage to build. The processes of a RUN end with it, as in Docker.
    `timeout` includes planning.

    Each sandbox starts the Dockerfile's ENTRYPOINT and CMD, unless the build has `command` or `systemd`. After the steps,
    the guest erases its free blocks and reboots, so a sandbox has only their files. The other options are those of
    create(), and apply to the build and to its sandboxes, except that those get neither `credentials` nor variables from
    Secrets. See docs/reference/builds.md."""
    return run_blocking(aio.build(context, dockerfile=dockerfile, args=args, cpu=cpu, memory=memory, spec=spec,
                                  storage=storage, mounts=mounts, pod_labels=pod_labels, credentials=credentials,
                                  domains=domains, command=command, ready=ready, force=force, on_log=on_log,
                                  timeout=timeout, namespace=namespace, api_client=api_client, target=target,
                                  systemd=systemd, name=name, keep_failed=keep_failed))


def attach(name: str, *, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
           api_client: ApiClient | None = None, sessions: bool | None = None) -> Sandbox:
    """The sandbox whose `name` that is, as `kubectl cocoon list` shows it. It need not be Ready, but for a claim
    without a guest, the call waits for one. Neither an error nor the end of a `with` block deletes it.

    If a set and a claim have the same name, the set is meant, unless you write "claim/NAME"."""
    made = run_blocking(aio.attach(name, timeout=timeout, namespace=namespace, api_client=api_client,
                                   sessions=sessions))
    return Sandbox(made)


def sandboxes(*, labels: Selector | None = None, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
              api_client: ApiClient | None = None, sessions: bool | None = None) -> list[Sandbox]:
    """All of the namespace, whoever made them: claims that have a guest, and every CocoonSet that is not a claim's
    or a pool's, also one from a manifest. The `summary` of each has its state, maker, size, last use, end, labels and
    source. They are all read with two requests.

    `labels` is a mapping such as {"run": "17"}, or a selector such as "run=17,attempt!=3". With it, the list also has
    the matching claims without a guest, whose `pod_name` is empty. You can refresh(), extend() and delete() those."""
    made = run_blocking(aio.sandboxes(labels=labels, timeout=timeout, namespace=namespace, api_client=api_client,
                                      sessions=sessions))
    return [Sandbox(each) for each in made]


def snapshots(*, labels: Selector | None = None, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
              api_client: ApiClient | None = None) -> list[Snapshot]:
    """The namespace's snapshots, oldest first, with builds and those that the cluster has taken by itself. It leaves out
    the steps that builds keep, and snapshots that are being deleted. `labels` is as for sandboxes()."""
    return run_blocking(aio.snapshots(labels=labels, timeout=timeout, namespace=namespace, api_client=api_client))


def delete_snapshot(snapshot: str | Snapshot, *, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
                    api_client: ApiClient | None = None) -> bool:
    """Deletes a snapshot, or the build with that name, and returns whether it existed. A build that has another name
    only loses this one. The cluster then deletes the snapshot's tags in the registry. Sandboxes that were started from
    it, or rolled back to it, are not affected."""
    return run_blocking(aio.delete_snapshot(snapshot, timeout=timeout, namespace=namespace, api_client=api_client))
