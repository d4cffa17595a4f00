"""A sandbox's life, for any supported Python SDK. cases_lifecycle.py runs it."""
import secrets

from e2b import Sandbox, SandboxQuery

metadata = {"a b&=%41é": f"x+y&%41 {secrets.token_hex(4)}"}
sandbox = Sandbox.create(metadata=metadata, envs={"A": "$(a) 'b'"}, network={"allow_public_traffic": False},
                         lifecycle={"on_timeout": "pause", "auto_resume": False}, request_timeout=300)
sandbox.files.write("/tmp/file", "kept")
listed, = Sandbox.list(SandboxQuery(metadata=metadata)).next_items()
assert (listed.sandbox_id, listed.metadata) == (sandbox.sandbox_id, metadata)
sandbox.set_timeout(900)
assert sandbox.get_info().end_at > listed.end_at
sandbox.pause()
assert not sandbox.is_running() and sandbox.get_info().state == "paused"
snapshot = Sandbox.connect(sandbox.sandbox_id, request_timeout=300).create_snapshot().snapshot_id
assert [item.snapshot_id for item in sandbox.list_snapshots().next_items()] == [snapshot]
for each in (sandbox, Sandbox.create(snapshot, request_timeout=300)):
    assert each.commands.run("cat /tmp/file; printenv A").stdout == "kept$(a) 'b'\n"
    assert each.kill() and not each.is_running() and not each.kill()
assert Sandbox.delete_snapshot(snapshot) and not Sandbox.delete_snapshot(snapshot)
