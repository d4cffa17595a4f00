"""What a user of the Python client does in the demo; see demo_pool.py. Arguments: the seconds to wait for each step,
the template's spec as JSON, and `fork` if the guests are VMs: a simulated fork has none of its source's processes."""
import json
import secrets
import subprocess
import sys
import time

from cocoon_sandbox import Timeout, claim
from cluster import wait
from scenario import expect

NAME = "workers"
PATIENCE, SPEC = int(sys.argv[1]), json.loads(sys.argv[2])


def kubectl(*words, manifest=None):
    return subprocess.check_output(["kubectl", *words], input=json.dumps(manifest), text=True)


def apply_pool(replicas, **spec):
    kubectl("apply", "-f", "-", manifest={
        "apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonPool", "metadata": {"name": NAME},
        "spec": {"replicas": replicas, "template": {"spec": {**SPEC, **spec}}}})


def build_template():
    print("building a template from Python: boot a guest, write a program into it, take a snapshot")
    apply_pool(0)
    with claim(NAME, timeout=PATIENCE) as box:
        box.write("/root/greet", '#!/bin/sh\necho "hello $1, the key is $API_KEY" | tee /root/greeting\n', mode=0o755)
        box.snapshot(NAME, timeout=PATIENCE)


def use(box, key):
    greeting = box.run(["/root/greet", "$(world)"], check=True)
    expect("the program's output", greeting.text, f"hello $(world), the key is {key}\n")
    print(f"  run: {greeting.text.strip()}")
    data = secrets.token_bytes(4096)
    box.write("/root/data", data)

    def give_up(_):
        raise Timeout("as if its time were over")
    try:
        box.run(["sh", "-c", "setsid sh -c 'echo $$ > /root/pid; echo started; exec sleep 999' & wait"], on_stdout=give_up)
    except Timeout:
        # A killed process ends only when it is next scheduled.
        wait("the child of a cancelled command ends", 5, lambda: not box.run(["sh", "-c", "cat /proc/$(cat /root/pid)/cmdline"]).stdout)
        print("  a cancelled command has ended in the guest, with its detached child")
    box.pause(timeout=PATIENCE)
    expect("the phase", kubectl("get", "cocoonset", box.set_name, "-o=jsonpath={.status.phase}"), "Suspended")
    print("  paused: the guest is in the registry")
    box.resume(timeout=PATIENCE)
    expect("the files after the resume", (box.read("/root/greeting"), box.read("/root/data")), (greeting.stdout, data))
    expect("the key after the resume", box.run(["sh", "-c", 'printf %s "$API_KEY"']).text, key)
    print("  resumed: the program's file and a binary file read back unchanged")


def fork(box):
    def count(guest):
        return int(guest.shell("echo > /root/ask; cat /root/reply", check=True).text)

    def boot_id(guest):
        return guest.run(["cat", "/proc/sys/kernel/random/boot_id"], check=True).text

    box.shell("mkfifo /root/ask /root/reply", check=True)
    box.start(["sh", "-c", "n=0; while read _ < /root/ask; do n=$((n + 1)); echo $n > /root/reply; done"])
    expect("the counter before the fork", count(box), 1)
    with box.fork(timeout=PATIENCE) as copy:
        expect("the boot id of the fork", boot_id(copy), boot_id(box))
        expect("the counter in the fork, twice, and in its source", [count(copy), count(copy), count(box)], [2, 3, 2])
    print("  forked: a process counts on in both guests, separately")


def main():
    build_template()
    print(f"filling CocoonPool {NAME} from that snapshot")
    apply_pool(1, fromSnapshot=NAME)
    key = secrets.token_hex(4)
    kubectl("create", "secret", "generic", NAME, f"--from-literal=API_KEY={key}")
    kubectl("wait", "--for=jsonpath={.status.readyReplicas}=1", f"cocoonpool/{NAME}", f"--timeout={PATIENCE}s")
    begun = time.monotonic()
    with claim(NAME, secrets=[NAME], timeout=PATIENCE) as box:
        print(f"  claimed {box.set_name} with a Secret in {(time.monotonic() - begun) * 1000:.0f} ms")
        expect("status.warm", kubectl("get", "cocoonclaim", box.name, "-o=jsonpath={.status.warm}"), "true")
        kubectl("scale", f"cocoonpool/{NAME}", "--replicas=0")
        use(box, key)
        if "fork" in sys.argv[3:]:
            fork(box)
    kubectl("delete", "cocoonpool,cocoonsnapshot,secret", NAME, f"--timeout={PATIENCE}s")


if __name__ == "__main__":
    main()
