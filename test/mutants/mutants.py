"""All mutants of lists/*.py. Each has a name, why it would matter, optionally the scenario most likely to catch it, and
edits (file, text, replacement), where the text occurs once in the file."""
import pathlib
import runpy
from typing import Any

MUTANTS: list[dict[str, Any]] = [mutant for path in sorted(pathlib.Path(__file__).parent.glob("lists/*.py"))
                                 for mutant in runpy.run_path(str(path))["MUTANTS"]]
