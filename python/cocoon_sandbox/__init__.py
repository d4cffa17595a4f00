"""Run commands in microVMs. `cocoon_sandbox.aio` has the same calls as coroutines.

    with cocoon_sandbox.claim("python") as box:
        print(box.run(["uname", "-a"]).text)
"""
from . import aio
from ._cells import Cell, CellFailure, Display
from ._changes import Change
from ._errors import (ApiError, BuildError, CommandError, CommandLost, ConditionError, Error, FileError, NameTaken,
                      OutputTooLarge, Paused, SandboxGone, Timeout, Unsupported)
from ._kernels import Context, KernelError
from ._reboot import Reboot
from ._results import FileInfo, Output, Result
from ._sandbox import Process, Sandbox, Watch, attach, build, claim, create, delete_snapshot, sandboxes, snapshots
from ._snapshots import Snapshot
from ._summary import Summary
from ._watch import FileEvent

__all__ = ["ApiError", "CommandError", "CommandLost", "ConditionError", "Error", "FileError", "FileEvent", "FileInfo",
           "Output", "OutputTooLarge", "Paused", "Process", "Result", "Sandbox", "SandboxGone", "Summary", "Timeout",
           "Unsupported", "Watch", "aio", "attach", "claim", "create", "sandboxes"]
__all__ += ["Cell", "CellFailure", "Context", "Display", "KernelError"]
__all__ += ["BuildError", "build"]
__all__ += ["Reboot"]
__all__ += ["Change", "NameTaken", "Snapshot", "delete_snapshot", "snapshots"]
