"""The simulated CLI in the place of a cocoon-qemu."""
import json
import shlex


def write_described_qemu(path, program, hypervisor, *traits, **fields):
    """Writes a program that describes itself as cocoon-qemu does, and leaves all other verbs to `program`."""
    document = json.dumps({"version": "v1", "hypervisor": hypervisor, "platform": ",".join([hypervisor, *traits]),
                           "limits_cpu": True, **fields})
    path.write_text(f'#!/bin/sh\n[ "$*" != "host describe" ] || exec echo {shlex.quote(document)}\nexec "{program}" "$@"\n')
    path.chmod(0o755)
