"""Without an argument, claims a VM, starts a process in it that holds 100 MiB of random data, and prints the claim's name.
With that name, prints the SHA-256 of the data in the process's memory, and of its copy on the VM's disk."""
import sys

from cocoon_sandbox import attach, claim

HOLDER = """
import hashlib, os, pathlib
data = os.urandom(100 << 20)
pathlib.Path("data").write_bytes(data)
while True:
    pathlib.Path("request").read_text()
    pathlib.Path("response").write_text(hashlib.sha256(data).hexdigest() + "  memory\\n")
"""

if len(sys.argv) == 1:
    box = claim("python")
    box.write("holder.py", HOLDER)
    box.run(["sh", "-c", "mkfifo request response && setsid -f python3 holder.py < /dev/null > holder.log 2>&1"], check=True)
    print(box.name)
else:
    print(attach(sys.argv[1]).run(["sh", "-c", "echo > request && cat response && sha256sum data"], check=True).text, end="")
