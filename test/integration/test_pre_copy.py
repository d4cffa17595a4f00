#!/usr/bin/env python3
"""Moves and drains that upload while the guest runs, on real servers. Words on the command line choose cases."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, cocoonset, expect, expect_in, is_ready, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from test_incremental import DATA, DELTA, expect_data, moved, peer_restores, start_with_data  # noqa: E402

STALLED_UPLOAD = "snapshot.export 1 hang 600000\n"


class Move:
    """A guest with data on `home`, and an empty node `away`. Both nodes get the environment."""

    def __init__(self, case, **environment):
        self.case = case
        self.home = case.add_node(**environment)
        self.guests, self.data = start_with_data(case, cocoonset())
        self.away = case.add_node(**environment)

    def request(self):
        self.case.edit(nodeName=self.away.name)

    def request_and_stall(self):
        self.home.faults(STALLED_UPLOAD)
        self.request()
        wait("the upload begins", PATIENCE, lambda: self.home.calls("snapshot.export"))

    def await_result(self, result):
        line = f'cocoon_vk_capture_total{{kind="pre-copy",result="{result}"}} 1\n'
        wait(line, PATIENCE, lambda: line in self.case.cluster.metrics(self.home))

    def expect_guest_on(self, node):
        self.case.await_running_on(node)
        self.case.expect_kept(self.guests)
        expect_data(self.case, self.data)
        wait("no capture is left", PATIENCE, lambda: f"{self.case.vm_name()}-capture" not in self.home.snapshots())

    def uploaded_while_stopped(self):
        base, _ = self.case.cluster.manifest(self.case.vm_name(), "base")
        return int(base["annotations"]["cocoonstack.snapshot.uploaded-bytes"])


def move_stops_only_for_changes(case):
    move = Move(case)
    move.request()
    move.expect_guest_on(move.away)
    move.await_result("ok")
    assert 0 < move.uploaded_while_stopped() < DELTA
    assert moved(case, move.away, "prefetched") > DATA
    assert 0 < moved(case, move.away, "downloaded") < DELTA
    case.delete()
    expect("tags", case.cluster.tags().get(case.vm_name()), None)


def image_is_pulled_while_the_guest_runs(case):
    move = Move(case)
    move.away.faults("image.pull 1 hang 600000\n")
    move.request()
    wait("the pull begins", PATIENCE, lambda: move.away.calls("image.pull"))
    expect("hibernates", move.home.calls("vm.hibernate"), 0)
    case.edit(nodeName=None)
    move.expect_guest_on(move.home)


def drain_uploads_first(case):
    move = Move(case)
    case.drain(move.home)
    move.expect_guest_on(move.away)
    assert 0 < move.uploaded_while_stopped() < DELTA


def drain_with_a_deadline_does_not(case):
    move = Move(case)
    case.kubectl("drain", move.home.name, "--grace-period=30", "--timeout=280s")
    move.expect_guest_on(move.away)
    expect("saves of the running guest", move.home.calls("snapshot.save"), 0)


def cancelled_move_never_stops_the_guest(case):
    move = Move(case)
    seen = len(case.pod_history.versions("demo-0"))
    move.request_and_stall()
    counter = move.home.counter(case.vm_name())
    wait("the guest counts during the upload", PATIENCE, lambda: move.home.counter(case.vm_name()) > counter)
    case.edit(nodeName=None)
    move.await_result("interrupted")
    move.expect_guest_on(move.home)
    expect("hibernates", move.home.calls("vm.hibernate"), 0)
    expect("the pod was always ready", all(map(is_ready, case.pod_history.versions("demo-0")[seen:])), True)


def failed_upload_falls_back(case):
    move = Move(case)
    move.home.faults("snapshot.export 1 fail\n")
    move.request()
    move.expect_guest_on(move.away)
    move.await_result("failed")
    assert move.uploaded_while_stopped() > DATA


def killed_node_completes_the_move(case):
    move = Move(case)
    move.request_and_stall()
    move.home.vk.kill()
    move.home.vk.start()
    move.expect_guest_on(move.away)


def target_that_is_down_costs_only_the_prefetch(case):
    move = Move(case)
    move.away.vk.stop()
    move.request()
    move.await_result("failed")
    move.away.vk.start()
    move.expect_guest_on(move.away)
    expect_in("the log", f"ask node {move.away.name} to prefetch", move.home.vk.log_tail(1000))
    assert move.uploaded_while_stopped() < DELTA


def prefetch_stays_within_the_cache(case):
    move = Move(case, SNAPSHOT_CACHE_MIB="2")
    move.request()
    move.expect_guest_on(move.away)
    assert 0 < moved(case, move.away, "prefetched") <= 1 << 20


def full_disk_caches_nothing(case):
    move = Move(case, SNAPSHOT_CACHE_FREE_PERCENT="100")
    move.request()
    move.expect_guest_on(move.away)
    expect("prefetched", moved(case, move.away, "prefetched"), 0)
    expect("transfers from a peer", peer_restores(case, move.away), {"ok": 1})


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([move_stops_only_for_changes, drain_uploads_first, drain_with_a_deadline_does_not,
                        cancelled_move_never_stops_the_guest, failed_upload_falls_back, killed_node_completes_the_move,
                        target_that_is_down_costs_only_the_prefetch, prefetch_stays_within_the_cache, full_disk_caches_nothing,
                        image_is_pulled_while_the_guest_runs]))
