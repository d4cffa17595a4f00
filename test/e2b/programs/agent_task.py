"""An agent of OpenAI Agents repairs a program in its E2B sandbox, with that sandbox's default options.
The model is a script. Prints what the model saw of each command, as JSON."""
import json

from agents import RunConfig, Runner, set_tracing_disabled
from agents.extensions.sandbox.e2b import E2BSandboxClient, E2BSandboxClientOptions
from agents.sandbox import Manifest, SandboxAgent, SandboxRunConfig
from agents.sandbox.capabilities import Shell
from agents.sandbox.entries import File
from agents.testing import ScriptedModel, assistant_message, function_call

COMMANDS = ["python3 total.py", "sed -i s/summ/sum/ total.py && python3 total.py"]

set_tracing_disabled(True)
calls = [[function_call("exec_command", {"cmd": command, "yield_time_ms": 30000}, call_id=f"call-{number}")]
         for number, command in enumerate(COMMANDS)]
model = ScriptedModel([*calls, [assistant_message("Repaired.")]])
workspace = Manifest(entries={"total.py": File(content=b"print('total', summ(range(101)))\n")})
agent = SandboxAgent(name="repairer", model=model, default_manifest=workspace, capabilities=[Shell()])
sandbox = SandboxRunConfig(client=E2BSandboxClient(), options=E2BSandboxClientOptions(sandbox_type="e2b"))
Runner.run_sync(agent, "Repair total.py.", run_config=RunConfig(sandbox=sandbox, tracing_disabled=True))
model.assert_complete()
print(json.dumps([item["output"] for item in model.last_call.input if item.get("type") == "function_call_output"]))
