"""Lets a model work on a git repository in a sandbox, and pushes the result to a new branch.

The guest's host adds both keys to its requests, so neither this program nor the guest reads them. See docs/recipes.md."""
import argparse
import contextlib
from urllib.parse import urlsplit

from cocoon_sandbox import create

# This runs in the guest, and sends no key. Put your own agent in its place.
AGENT = """
import json, subprocess, sys, tempfile, time, urllib.error, urllib.request

api, model, task = sys.argv[1:]
shell = {"name": "shell", "description": "Runs a command in the repository. Do not commit or push.",
         "parameters": {"type": "object", "properties": {"command": {"type": "string"}}, "required": ["command"]}}

def ask(messages):
    body = json.dumps({"model": model, "messages": messages, "tools": [{"type": "function", "function": shell}]})
    request = urllib.request.Request(f"{api}/chat/completions", body.encode(), {"Content-Type": "application/json"})
    for delay in (2, 10, 60, None):
        try:
            return json.load(urllib.request.urlopen(request, timeout=600))["choices"][0]["message"]
        except urllib.error.HTTPError as error:
            if not delay or error.code not in (429, 500, 502, 503, 504):
                raise
            time.sleep(delay)

def execute(arguments):
    with tempfile.TemporaryFile() as output:  # a pipe would wait for the command's background processes
        try:
            done = subprocess.run(["sh", "-c", json.loads(arguments)["command"]], stdout=output, stderr=output, timeout=600)
        except (ValueError, LookupError, TypeError, subprocess.TimeoutExpired) as error:
            return repr(error)
        output.seek(max(output.tell() - 10000, 0))
        return f"{output.read(10000).decode(errors='replace')}\\nexit code {done.returncode}"

messages = [{"role": "user", "content": task}]
for _ in range(50):
    reply = ask(messages)
    if not reply.get("tool_calls"):
        print(reply["content"])
        break
    messages.append(reply)
    for call in reply["tool_calls"]:
        messages.append({"role": "tool", "tool_call_id": call["id"], "content": execute(call["function"]["arguments"])})
else:
    sys.exit("the model has not finished after 50 steps")
"""

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
parser.add_argument("repository", help="its https:// URL")
parser.add_argument("task", help="what the model should do")
parser.add_argument("--api", default="https://api.openai.com/v1", help="a server with OpenAI's Chat Completions API")
parser.add_argument("--model", default="gpt-5", help="a model of that server that can call tools")
parser.add_argument("--git-secret", default="git", help="the Secret with the repository's key")
parser.add_argument("--model-secret", default="model", help="the Secret with the API's key")
parser.add_argument("--image", default="python:3.12", help="it needs git, and Python 3.11 or later")
parser.add_argument("--snapshot", help="keeps the finished sandbox as a snapshot of this name")
args = parser.parse_args()

repository, api = urlsplit(args.repository), urlsplit(args.api)
if {repository.scheme, api.scheme} != {"https"} or repository.netloc == api.netloc:
    parser.error("the repository and --api need https:// URLs with different host names")
credentials = {repository.netloc: args.git_secret, api.netloc: args.model_secret}  # the guest reaches only these names

with contextlib.ExitStack() as cleanup:
    box = cleanup.enter_context(create(args.image, memory="1Gi", credentials=credentials, timeout="20m",
                                       shutdown_time="3h", spec={"lifecycle": {"shutdownPolicy": "Suspend"}}))
    print(f"working in the sandbox {box.name}", flush=True)  # if this program is killed, the sandbox stays

    def run(*words: str, cwd: str = "~/work") -> str:
        return box.run(words, cwd=cwd, timeout="1h", check=True).text.strip()

    def save(name: str) -> None:
        try:
            box.snapshot(name)
        except BaseException:
            cleanup.pop_all()  # the sandbox is not deleted, since it may hold the only copy of the work
            print(f"no snapshot was taken; keeping the sandbox {box.name}")
            raise

    run("git", "clone", "--", args.repository, "work", cwd="~")
    run("git", "fetch", ".", "refs/tags/*:refs/remotes/tags/*")  # a commit that only a tag reaches is on the server too
    try:
        print(run("python3", "-I", "-c", AGENT, args.api, args.model, args.task))
        if run("git", "status", "--porcelain"):
            run("git", "add", "--all")
            run("git", "-c", "user.name=Agent", "-c", "user.email=agent@example.com", "commit", "--message", args.task)
        unpushed = ("git", "log", "--raw", "--format=%H", "--all", "--not", "--remotes")
        if changes := run(*unpushed):
            run("git", "push", "origin", f"HEAD:refs/heads/{box.name}")
            print(f"pushed the branch {box.name}")
        else:
            print("there is nothing to push")
        # Of a nested repository, git pushes only the ID of a commit, as an entry with the mode 160000.
        if run(*unpushed) or run("git", "status", "--porcelain") or " 160000 " in changes:
            raise SystemExit("the model has left work on another branch, in a stash, or in a nested repository")
    except BaseException:
        save(box.name)
        print(f"the work so far is in the snapshot {box.name}")
        raise
    if args.snapshot:
        save(args.snapshot)
