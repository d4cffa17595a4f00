"""What the adapters show a model of a command's result."""
from .._errors import OUT_OF_MEMORY
from .._results import Result


def with_memory_note(output: bytes, result: Result) -> str:
    """The frameworks' results have no field for running out of memory, so the output says it."""
    return output.decode(errors="replace") + (f"\n[{OUT_OF_MEMORY}]\n" if result.out_of_memory else "")
