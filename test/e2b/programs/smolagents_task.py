"""A CodeAgent of smolagents corrects its mistake in an E2B sandbox, with that sandbox's default options.
The model is a script. Prints the agent's answer."""
from smolagents import ChatMessage, CodeAgent, Model

# What the model must have been shown, and its reply.
STEPS = [("Add the numbers", "numbers = list(range(101))\nprint(summ(numbers))"),
         ("NameError", "total = sum(numbers)\nprint('total', total)"),
         ("total 5050", "final_answer(total)")]


class Script(Model):
    def generate(self, messages, **_):
        seen, code = STEPS.pop(0)
        assert seen in str(messages[-1].content), messages[-1].content
        return ChatMessage(role="assistant", content=f"<code>\n{code}\n</code>")


with CodeAgent(tools=[], model=Script(), executor_type="e2b", max_steps=len(STEPS), verbosity_level=0) as agent:
    answer = agent.run("Add the numbers up to 100.")
print(answer)
