"""A CodeAgent of smolagents corrects its mistake in an E2B sandbox. The model is a script. Prints the agent's answer."""
from e2b_code_interpreter import code_interpreter_sync
from smolagents import ChatMessage, CodeAgent, Model

# For the sandbox and for a cell. The first cell runs pip, which in a busy emulated guest exceeds the SDK's 300.
SECONDS = code_interpreter_sync.DEFAULT_TIMEOUT = 900
# What the model must have been shown, and its reply.
STEPS = [("Add the numbers", "numbers = list(range(101))\nprint(summ(numbers))"),
         ("NameError", "total = sum(numbers)\nprint('total', total)"),
         ("total 5050", "final_answer(total)")]


class Script(Model):
    def generate(self, messages, **_):
        seen, code = STEPS.pop(0)
        assert seen in str(messages[-1].content), messages[-1].content
        return ChatMessage(role="assistant", content=f"<code>\n{code}\n</code>")


with CodeAgent(tools=[], model=Script(), executor_type="e2b", executor_kwargs={"timeout": SECONDS},
               max_steps=len(STEPS), verbosity_level=0) as agent:
    answer = agent.run("Add the numbers up to 100.")
print(answer)
