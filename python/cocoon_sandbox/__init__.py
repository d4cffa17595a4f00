"""Claim a microVM from a CocoonPool, and run commands in it.

    with cocoon_sandbox.claim("ubuntu") as box:
        print(box.run(["uname", "-a"]).text)
"""
from ._command import Result
from ._errors import ApiError, CommandError, ConditionError, Error, OutputTooLarge, Timeout
from ._sandbox import Sandbox, attach, claim

__all__ = ["ApiError", "CommandError", "ConditionError", "Error", "OutputTooLarge", "Result", "Sandbox", "Timeout",
           "attach", "claim"]
