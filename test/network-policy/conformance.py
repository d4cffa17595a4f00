#!/usr/bin/env python3
"""Compares our verdicts with those of cyclonus: `rules` the rule function's, `packets` those of two hosts' firewalls.

CYCLONUS_CASES is the path of a program that prints the cases of cyclonus's pkg/generator with the verdicts of its
pkg/matcher. Its optional arguments, NAMESPACE/POD=ADDRESS, give the pods' addresses. Each line of its output is the
state after one step of a case, as JSON:

    case, description             the case's number and title
    namespaces, pods, policies    lists of Kubernetes objects
    probes                        [{protocol, port, ingress, egress}]; the last two are strings with "1" (allowed) or
                                  "0" for each pair of pods, ordered by sender and then by receiver
"""
import contextlib
import itertools
import json
import os
import pathlib
import select
import socket
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import Skipped, skip_suite  # noqa: E402
from cases import PATIENCE, Case, cocoonset, run_suite  # noqa: E402
from cluster import REPO, Mismatch, enter_namespace, wait  # noqa: E402
from network_lab import LabCluster  # noqa: E402
from scenario import expect  # noqa: E402

PORTS = list(itertools.product(("TCP", "UDP"), (80, 81)))
DENYING_CASES_MIN = 50
SILENCE_S = 0.05  # the kernel delivers within the sender's system call, unless it is very busy
source_ports = itertools.cycle(range(1024, 65536))  # so that no probe continues an earlier connection


def read_steps(*arguments):
    output = subprocess.check_output([os.environ["CYCLONUS_CASES"], *arguments], text=True)
    steps = [json.loads(line) for line in output.splitlines()]
    if not steps:
        raise Mismatch("CYCLONUS_CASES printed no case")
    return steps


def key_of(found):
    return "{namespace}/{name}".format(**found["metadata"])


def title_of(step):
    return f"case {step['case']} ({step['description']})"


def both_directions(probe):
    return "".join(map(min, probe["ingress"], probe["egress"], strict=True))


def rules(_case):
    steps = read_steps()
    questions = [{**step, "probes": [{"protocol": p["protocol"], "port": p["port"]} for p in step["probes"]]} for step in steps]
    program = REPO / "build" / (os.environ.get("VARIANT") or "release") / "policy-verdicts"
    output = subprocess.check_output([program], input="\n".join(map(json.dumps, questions)), text=True)
    verdicts = ""
    for step, line in zip(steps, output.splitlines(), strict=True):
        for theirs, ours in zip(step["probes"], json.loads(line), strict=True):
            proxy = {"proxy": both_directions(theirs)} if theirs["protocol"] == "TCP" else {}
            expect(title_of(step), ours, {**theirs, **proxy})
            verdicts += ours["ingress"] + ours["egress"]
    print(f"rules: {len({step['case'] for step in steps})} cases agree in {len(verdicts)} verdicts, {verdicts.count('0')} of them denials")


class Grid:
    """The pods of a step as guests, spread over two hosts. A probe is (sender, receiver, protocol, port)."""

    def __init__(self, case, step):
        hosts = itertools.cycle([case.add_node(), case.add_node()])
        names = [namespace["metadata"]["name"] for namespace in step["namespaces"]]
        self.api, self.guests, self.listeners, self.policies, self.labels = case.api, {}, {}, {}, {}
        self.tenants = {name: case.stack.enter_context(Case(case.cluster, name)) for name in names}
        for pod in step["pods"]:
            self.tenants[pod["metadata"]["namespace"]].apply(cocoonset(
                pod["metadata"]["name"], agent={"ports": pod["spec"]["containers"][0]["ports"]}, nodePool=case.pool, nodeName=next(hosts).name))
        for key in map(key_of, step["pods"]):
            namespace, name = key.split("/")
            self.tenants[namespace].await_running(name)
            guest = self.guests[key] = case.cluster.guest(namespace, f"{name}-0")
            for protocol, port in PORTS:
                listener = self.listeners[key, protocol, port] = case.stack.enter_context(guest.socket_for(guest.address, protocol))
                listener.bind((guest.address, port))
                listener.setblocking(False)
                if protocol == "TCP":
                    listener.listen(128)
        expect("hosts with guests", len({guest.host.name for guest in self.guests.values()}), 2)
        self.probes = {(*pair, *port) for pair in itertools.permutations(self.guests, 2) for port in PORTS}
        self.past_baseline = {probe for probe in self.probes if probe[0].split("/")[0] == probe[1].split("/")[0]}

    def relabel(self, path, labels, as_patch):
        if labels != self.labels.get(path):
            self.api.merge(path, as_patch({"labels": {**dict.fromkeys(self.labels.get(path, ())), **labels}}))
        self.labels[path] = labels

    def set_labels(self, step):
        for meta in (namespace["metadata"] for namespace in step["namespaces"]):
            self.relabel(self.tenants[meta["name"]].core, meta["labels"], lambda labels: {"metadata": labels})
        for meta in (pod["metadata"] for pod in step["pods"]):
            self.relabel(f"{self.tenants[meta['namespace']].sets}/{meta['name']}", meta["labels"], lambda labels: {"spec": {"podMetadata": labels}})

    def set_policies(self, policies):
        wanted = {"/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies/{name}".format(**p["metadata"]): p for p in policies}
        for path in self.policies.keys() - wanted.keys():
            self.api.must("DELETE", path)
        for path, policy in wanted.items():
            self.api.must(*(("PUT", path) if path in self.policies else ("POST", path.rpartition("/")[0])), policy)
        self.policies = wanted

    def send(self, sender, receiver, protocol, port):
        client = self.guests[sender].socket_for(self.guests[sender].address, protocol)
        client.setblocking(False)
        while not client.getsockname()[1]:
            with contextlib.suppress(OSError):  # the guest has a server on that port
                client.bind(("", next(source_ports)))
        client.connect_ex((self.guests[receiver].address, port))
        if protocol == "UDP":
            client.send(b"probe")
        return client

    def respond(self):
        """Yields the probes that have arrived."""
        senders = {guest.address: key for key, guest in self.guests.items()}
        for destination, listener in self.listeners.items():
            with contextlib.suppress(BlockingIOError):
                while True:
                    if listener.type == socket.SOCK_STREAM:
                        connection, source = listener.accept()
                        connection.close()
                    else:
                        data, source = listener.recvfrom(16)
                        listener.sendto(data, source)
                    yield (senders[source[0]], *destination)

    def agrees(self, allowed):
        with contextlib.ExitStack() as stack:
            clients = {probe: stack.enter_context(self.send(*probe)) for probe in self.probes}
            time.sleep(SILENCE_S)
            arrived = set(self.respond())
            readable = set(select.select(clients.values(), [], [], 0)[0])
        expect("denied probes that arrived", sorted(arrived - allowed), [])
        expect("allowed probes without a response", sorted(p for p in allowed if p not in arrived or clients[p] not in readable), [])
        return True

    def await_verdicts(self, what, allowed):
        """Twice in a row, so that a state between two updates does not pass."""
        wait(what, PATIENCE, lambda: all(self.agrees(allowed) for _ in range(2)), 0.05)


def allowed_probes(step):
    pairs = list(itertools.product(map(key_of, step["pods"]), repeat=2))
    return {(*pair, probe["protocol"], probe["port"]) for probe in step["probes"]
            for pair, verdict in zip(pairs, both_directions(probe), strict=True) if verdict == "1"}


def packets(case):
    """Leaves out the cases that add pods, and those that deny no probe that the baseline allows."""
    grid, count = Grid(case, read_steps()[0]), 0
    all_steps = read_steps(*(f"{key}={guest.address}" for key, guest in grid.guests.items()))
    for _, group in itertools.groupby(all_steps, lambda step: step["case"]):
        steps = list(group)
        if (any(set(map(key_of, step["pods"])) != set(grid.guests) for step in steps)
                or all(grid.past_baseline <= allowed_probes(step) for step in steps)):
            continue
        grid.set_policies([])
        grid.await_verdicts("no policy", grid.past_baseline)
        for step in steps:
            grid.set_labels(step)
            grid.set_policies(step["policies"])
            grid.await_verdicts(title_of(step), allowed_probes(step) & grid.past_baseline)
        count += 1
    print(f"packets: {count} cases agree, with {len(grid.probes)} probes a step")
    expect(f"at least {DENYING_CASES_MIN} cases", count >= DENYING_CASES_MIN, True)


if __name__ == "__main__":
    if not os.environ.get("CYCLONUS_CASES"):
        sys.exit(skip_suite("policy-conformance", Skipped("CYCLONUS_CASES is not set (docs/internals/testing.md)", optional=True)))
    enter_namespace()
    sys.exit(run_suite([], [rules, packets], cluster_class=LabCluster))
