"""Run commands in microVMs. `cocoon_sandbox.aio` has the same calls as coroutines.

    with cocoon_sandbox.claim("python") as box:
        print(box.run(["uname", "-a"]).text)
"""
from . import aio
from ._errors import (ApiError, CommandError, CommandLost, ConditionError, Error, FileError, OutputTooLarge, Paused,
                      SandboxGone, Timeout, Unsupported)
from ._results import FileInfo, Output, Result
from ._sandbox import Process, Sandbox, attach, claim, create, sandboxes
from ._summary import Summary

__all__ = ["ApiError", "CommandError", "CommandLost", "ConditionError", "Error", "FileError", "FileInfo", "Output",
           "OutputTooLarge", "Paused", "Process", "Result", "Sandbox", "SandboxGone", "Summary", "Timeout",
           "Unsupported", "aio", "attach", "claim", "create", "sandboxes"]
