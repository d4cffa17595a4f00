"""A deep agent writes and runs a program. A script stands in for the model. Needs cocoon-sandbox[deepagents], and a pool named python."""
from cocoon_sandbox import claim
from cocoon_sandbox.integrations.deepagents import CocoonBackend
from deepagents import create_deep_agent
from langchain_core.language_models.fake_chat_models import FakeMessagesListChatModel
from langchain_core.messages import AIMessage


class ScriptedModel(FakeMessagesListChatModel):
    def bind_tools(self, *_tools: object, **_options: object) -> "ScriptedModel":
        return self


def call(tool: str, **arguments: str) -> AIMessage:
    return AIMessage("", tool_calls=[{"id": tool, "name": tool, "args": arguments}])


model = ScriptedModel(responses=[call("write_file", file_path="/tmp/answer.py", content="print(6 * 7)\n"),
                                 call("execute", command="python3 /tmp/answer.py"), AIMessage("Done.")])
with claim("python") as box:
    agent = create_deep_agent(model, backend=CocoonBackend(box))
    for message in agent.invoke({"messages": [{"role": "user", "content": "What is 6 times 7?"}]})["messages"]:
        print(f"{message.type}: {message.content}")
