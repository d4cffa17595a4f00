#!/usr/bin/env python3
"""test/run rolling-drain [GUESTS=60]: kubectl drains three nodes one after another, twice over. Every guest must move at least
twice and none may be lost. A third of the guests each are main agents, sub-agents and toolboxes."""
import collections
import os
import pathlib
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import all_roles, expect, run_suite
from cluster import enter_namespace

GUESTS = os.environ.get("GUESTS") or "60"
NODES, ROUNDS = 3, 2


def rolling_drain(case):
    case.watch.interval = max(case.watch.interval, int(GUESTS) / 200)  # 200 readings a second at most
    for _ in range(NODES):
        case.add_node()
    names = [f"set-{number}" for number in range(int(GUESTS) // 3)]
    guests, moves = case.start(*map(all_roles, names)), collections.Counter()
    expect("guests with a boot id of their own", len(set(guests.values())), int(GUESTS))
    for node in case.nodes * ROUNDS:
        before, begun = case.placement(), time.monotonic()
        case.drain(node)
        for name in names:
            case.await_running(name, lambda pod, node=node: pod["spec"]["nodeName"] != node.name)
        case.expect_kept(guests)
        moved = [pod for pod, place in case.placement().items() if place != before[pod]]
        moves.update(moved)
        print(f"drained {node.name}: {len(moved)} guests moved in {time.monotonic() - begun:.1f} s", flush=True)
        case.kubectl("uncordon", node.name)
    expect("guests that moved less than twice", [pod for pod in guests if moves[pod] < 2], [])
    print(f"{len(guests)} guests, {moves.total()} moves, at least {min(moves.values())} each, {len(case.losses())} lost"
          f" ({sum(guest.readings for guest in case.watch.guests.values())} readings)", flush=True)


if __name__ == "__main__":
    if not GUESTS.isdecimal() or int(GUESTS) % 3 or not 3 <= int(GUESTS) <= 180:
        sys.exit(f"GUESTS={GUESTS}: must be a multiple of 3, from 3 to 180")
    enter_namespace()
    sys.exit(run_suite([], alone=[rolling_drain]))
