"""All mutants of lists/*.py. Each has a name, why it would matter, and edits (.c file, text, replacement), where the text
occurs once in the file. `scenario` names the one that catches it. If that takes a failed call, `fault` is (pattern, way):
each call of `sim --scenario NAME --list-calls` that matches the regular expression is failed in that way (hunt.WAYS)."""
import pathlib
import runpy
from typing import Any

MUTANTS: list[dict[str, Any]] = [mutant for path in sorted(pathlib.Path(__file__).parent.glob("lists/*.py"))
                                 for mutant in runpy.run_path(str(path))["MUTANTS"]]
