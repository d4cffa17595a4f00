"""An Inspect task whose solver runs a program in place of a model. Needs cocoon-sandbox[inspect], and a pool named python."""
import inspect_ai
from cocoon_sandbox.integrations.inspect_ai import CocoonConfig
from inspect_ai.dataset import Sample
from inspect_ai.scorer import match
from inspect_ai.solver import Generate, Solver, TaskState, solver
from inspect_ai.util import SandboxEnvironmentSpec, sandbox


@solver
def run_program() -> Solver:
    async def solve(state: TaskState, generate: Generate) -> TaskState:
        state.output.completion = (await sandbox().exec(["python3", "answer.py"])).stdout
        return state
    return solve


task = inspect_ai.Task([Sample("What is 6 times 7?", target="42", files={"answer.py": "print(6 * 7)\n"})], solver=run_program(),
                       scorer=match(), sandbox=SandboxEnvironmentSpec("cocoon", CocoonConfig(pool="python")))
log, = inspect_ai.eval(task, model=None, display="none")
print(f"accuracy: {log.results.scores[0].metrics['accuracy'].value}" if log.results else log.error)
