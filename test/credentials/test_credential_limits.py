"""Who gets a key, and what stays closed. The guests are simulated; their packets, the rules and the proxy are real."""
import contextlib
import inspect
import json
import pathlib
import re
import select

import https_probe
from cases import PATIENCE, SET, cocoonset, expect, expect_in
from claims import await_claim, cocoonclaim, cocoonpool, fill_pool
from cluster import wait
from credential_lab import CA_SECRET, PROXY_PORT, Lab, egress, eventually, proxy_killed, proxy_pids, served
from https_probe import API, GIT, NO_RESPONSE, RELAYED, exchange
from lab_https import Authority
from lab_machine import Machine
from network_lab import METADATA, get_router
from tenants import account_with_rules
from test_egress import allow_egress
from test_network import other_namespace, plug

WITH_KEY, WITHOUT_KEY = egress({API: "key"}, RELAYED), egress({}, API, RELAYED)
SILENCE_SECONDS = 3  # after which a connection counts as dropped
CONNECTIONS_MAX, FLOOD = 256, 5000
NOBODY = 65534


def start(case, *others, **settings):
    """(lab, host, key, client) for the set demo, which has the key. Its first request must already get it."""
    lab = Lab(case)
    host, key = lab.add_host(**settings), lab.add_secret()
    case.start(cocoonset(egress=WITH_KEY), *others)
    lab.await_reason("Ready")
    guest = lab.guest()
    expect("a request of the guest", guest.ask(), served(key))
    return lab, host, key, guest


def expect_denied(what, client, *target, outcomes=NO_RESPONSE):
    expect_in(what, client.ask(*target, timeout=SILENCE_SECONDS), outcomes)


def await_reset(connection):
    """A narrower policy resets the guest's connections, which shows that it is in force."""
    poller = select.poll()
    poller.register(connection, select.POLLRDHUP)
    wait("the open connection is reset", PATIENCE, lambda: poller.poll(0))


def add_service(host, address, endpoint):
    """Port 443 of the address leads to ADDRESS:PORT, by rules such as kube-proxy's."""
    host.machine.run("nft", "-f", "-", input="".join(
        f"table ip services {{ chain {hook} {{ type nat hook {hook} priority -100; "
        f"ip daddr {address} tcp dport 443 dnat to {endpoint}; }}; }}\n" for hook in ("prerouting", "output")))


def as_user(host, uid, code):
    """What the code prints on the host, after https_probe.py. An OSError prints its class."""
    script = f"{inspect.getsource(https_probe)}\ntry:\n    {code}\nexcept OSError as error:\n    print(type(error).__name__)"
    return host.machine.run("setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", "/usr/bin/python3", "-IS",
                            input=script).strip()


def variables(host, case, name):
    return host.cocoon("vm", "exec", case.vm_name(f"{name}-0"), "--", "cat", "/run/cocoon/env", check=False)


def requests_are_checked(case):
    lab, _, key, guest = start(case, VK_GUEST_NETWORK="Audit")
    second = lab.add_secret("second", domains=GIT, header="X-Api-Key", value="a%[src]\\ ;\"$x'#" + "k" * 4000)
    case.edit(egress=egress({API: "key", GIT: "second"}, RELAYED))
    eventually("a long value with special characters", lambda: guest.ask(GIT), served(second))
    lab.expect_checked(guest.unusual_requests, key)
    expect("the servers' own certificates", [guest.is_from_the_lab(name) for name in (API, RELAYED)], [False, True])

    lab.zone[API] = [address := lab.new_address()]
    impostor = lab.serve(case.cluster.servers, address, context=Authority(case.cluster.dir / "other").server_context(API))
    expect("a server of an unknown CA", (guest.ask(), impostor.requests), ("503", []))
    expect("the same without a proxy", lab.outsider(get_router()).ask(), served())


def policies_hold(case):
    lab, _, key, guest = start(case, cocoonset("plain", egress=WITHOUT_KEY))
    lab.serve(case.cluster.servers, unresolved := lab.new_address())
    expect_denied("an address that no listed name has", guest, API, unresolved)
    lab.zone[API] = [lab.address, unresolved]
    guest.resolve(API)
    expect("the same once the name has it", guest.ask(API, unresolved), served(key))
    with case.cluster.servers.listen(443, "UDP", lab.address):
        expect("UDP from the guest and from its host", [machine.reaches(guest.resolve(API), 443, "UDP", SILENCE_SECONDS)
                                                        for machine in (guest.machine, guest.machine.host.machine)], [False, True])

    targets = {(API, lab.address): served(key), (RELAYED, lab.relayed_address): served()}
    dns = {"ports": [{"protocol": "UDP", "port": 53}]}
    servers = [f"{address}/32" for _, address in targets]
    for rules in ([{"to": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": servers}}]}], [dns, {"ports": [{"port": PROXY_PORT}]}], []):
        allow_egress(case, dns, {"to": [{"ipBlock": {"cidr": cidr}} for cidr in servers], "ports": [{"port": 443}]})
        for (name, _), outcome in targets.items():
            eventually("a policy for only the servers", lambda name=name: guest.ask(name, timeout=SILENCE_SECONDS), outcome)
        with guest.open(API) as terminated, guest.open(RELAYED) as relayed:
            expect("open connections", [exchange(terminated), exchange(relayed)], list(targets.values()))
            allow_egress(case, *rules)
            for target, connection in zip(targets, (terminated, relayed), strict=True):
                await_reset(connection)
                expect("a request on it", exchange(connection, "GET /denied"), "closed")
                expect_denied(f"a new connection to {target} under {rules}", guest, *target)
        expect("denied requests that arrived", [r for r in lab.site.requests + lab.relayed.requests if r.path == "/denied"], [])


def baseline_holds(case):
    """Whoever writes a Service or controls a name can make a public address lead anywhere."""
    lab, host, key, guest = start(case)
    stranger = lab.guest(case=other_namespace(case)).machine
    pod, other_host = case.cluster.add_pod(case.namespace, "inside"), lab.add_host()
    context, sites = case.cluster.authority.server_context(API, RELAYED), {}
    for what, machine, endpoint in (("a pod", pod, pod.address), ("the host", host.machine, host.address),
                                    ("another host", other_host.machine, other_host.address),
                                    ("the metadata service", case.cluster.internet, METADATA),
                                    ("another namespace's guest", stranger, stranger.address)):
        add_service(host, address := lab.new_address(), f"{endpoint}:8443")
        sites[what, address] = lab.serve(machine, endpoint, 8443, context)
    host.machine.ip(f"address add {(address := lab.new_address())}/32 dev lo")
    sites["a public address of the host", address] = lab.serve(host.machine, address, context=context)
    add_service(host, address := lab.new_address(), f"{(excepted := lab.new_address())}:443")
    sites["a public address that a policy denies", address] = lab.serve(case.cluster.servers, excepted, context=context)
    lab.zone[API] = [lab.address, excepted]
    guest.resolve(API)
    with guest.open(API, excepted) as connection:
        allow_egress(case, {"to": [{"ipBlock": {"cidr": "203.0.113.0/24", "except": [f"{excepted}/32"]}}]})
        await_reset(connection)

    for (what, address), site in sites.items():
        for name in (API, RELAYED):
            lab.zone[name] = [address]
            expect_denied(f"{name} leads to {what}", guest, name, outcomes=("503", *NO_RESPONSE))
        expect(f"{what} for the host itself", lab.outsider(host.machine).ask(API, address), served())
        expect(f"requests at {what}", len(site.requests), 1)
    lab.zone[API] = [lab.address]
    expect("the real server", guest.ask(), served(key))


def flushed_tables(case):
    """The proxy is still retrying a denied address when the tables go. The agent is stopped, so they stay missing."""
    lab, host, key, guest = start(case)
    pod = case.cluster.add_pod(case.namespace, "inside")
    add_service(host, address := lab.new_address(), f"{pod.address}:8443")
    lab.zone[API] = [lab.address, address]
    guest.resolve(API)
    with pod.socket() as listener, guest.open(API, address) as waiting:
        listener.bind(("", 8443))
        listener.listen()
        with host.vk.held():
            waiting.settimeout(0.5)
            expect("a request for the Service", exchange(waiting), "timeout")
            host.machine.run("nft", "flush ruleset inet; flush ruleset bridge")
            expect_denied("the guest's own server", guest, API, lab.address)
            expect("a user of the host at the proxy", as_user(host, NOBODY, f"socket.create_connection(('127.0.0.1', {PROXY_PORT}), 1)"),
                   "TimeoutError")
            expect("connections to the pod", select.select([listener], [], [], SILENCE_SECONDS)[0], [])
            host.machine.connect(address, 443, timeout=PATIENCE).close()
            expect("the host's own connection", select.select([listener], [], [], PATIENCE)[0], [listener])
    eventually("once the tables are back", lambda: guest.ask(API, lab.address, timeout=SILENCE_SECONDS), served(key))


def no_proxy_without_the_failsafe(case):
    """Another program has taken the name of the table that confines the proxy during a flush."""
    lab, host, key, guest = start(case, cocoonset("plain", egress=WITHOUT_KEY))
    before = case.boot_ids()
    host.vk.kill()
    wait("the name is free", PATIENCE, lambda: "cocoon_failsafe" not in host.machine.run("nft", "list tables"))
    host.machine.run("nft", "add table inet cocoon_failsafe")
    host.vk.start()
    expect_in("the message", "cocoon_failsafe", lab.await_reason("Unsupported"))
    expect("proxies", proxy_pids(host), [])
    expect_denied("a request", guest)
    expect("a guest without a credential", lab.guest("plain").ask(), served())
    host.machine.run("nft", "delete table inet cocoon_failsafe")
    lab.await_reason("Ready")
    expect("once the table is deleted", guest.ask(), served(key))
    case.expect_kept(before)


def only_its_guest_gets_the_key(case):
    """Guests may reach this host, so that only the proxy's own rule keeps them from its port."""
    lab, host, key, guest = start(case, cocoonset("listed", egress=WITHOUT_KEY), cocoonset("open"), VK_GUEST_ALLOW="hosts")
    other, victim = other_namespace(case), guest.machine
    lab.add_secret("git", domains=f"{GIT},{API}")
    case.start(cocoonset("git", egress=egress({GIT: "git"}, API)))
    lab.await_reason("Ready", "git")
    others_key = lab.add_secret(case=other)
    other.edit(egress=WITH_KEY)
    lab.await_reason("Ready", case=other)
    expect("the same Secret's name in another namespace", lab.guest(case=other).ask(), served(others_key))
    expect("guests that list the name", [lab.guest(name).ask() for name in ("listed", "git")], [served()] * 2)

    plug(host, bridged := Machine.create(f"{host.subnet}.200"))
    pod, neighbour = case.cluster.add_pod(case.namespace, "routed"), lab.guest("open").machine
    service, control = f"{host.subnet}.250", f"{host.subnet}.251"
    host.machine.ip(*(f"address add {address}/32 dev lo" for address in (service, control)))
    lab.serve(host.machine, port=8443)
    add_service(host, service, f"{host.gateway}:{PROXY_PORT}")
    add_service(host, control, f"{host.gateway}:8443")
    expect_in("the proxy's port", "haproxy", host.machine.run("ss", "-Hltnp", f"sport = {PROXY_PORT}"))
    opened, closed = [(lab.address, 443), (host.gateway, 8443), (control, 443)], [(host.gateway, PROXY_PORT), (service, 443)]
    for what, machine in (("a pod", pod), ("a pod on the guests' bridge", bridged), ("a guest without a list", neighbour)):
        expect(f"{what} at other servers", [lab.outsider(machine).ask(API, *target) for target in opened], [served()] * 3)
        expect(f"{what} at the proxy", [machine.reaches(*target, timeout=1) for target in closed], [False] * 2)
    expect("the key's own guest at the proxy", [victim.reaches(*target, timeout=1) for target in closed], [False] * 2)

    for target in [*opened, *closed, ("127.0.0.1", PROXY_PORT)]:
        seconds, outcomes = (PATIENCE, [served()]) if target in opened else (SILENCE_SECONDS, NO_RESPONSE)
        expect_in(f"a user of the host at {target}", as_user(host, NOBODY, f"print(Client().ask(API, *{target}, {seconds}))"), outcomes)
    [pid] = proxy_pids(host)
    expect("the proxy's listening sockets, also UNIX ones", host.machine.run("ss", "-Hltuxp").count(f"pid={pid},"), 1)
    expect("its memory for root and for a user", [as_user(host, uid, f"open('/proc/{pid}/mem')") for uid in (0, NOBODY)], ["", "PermissionError"])
    expect("the proxy is root", bool(re.search(r"^[UG]id:.*\t0\b", pathlib.Path(f"/proc/{pid}/status").read_text(), re.M)), False)

    victim.run("nft", "add table ip quiet; add chain ip quiet out { type filter hook output priority 0; policy drop; }")
    for what, machine in (("a guest", neighbour), ("a pod on the guests' bridge", bridged)):
        for mac in (machine.mac, victim.mac):
            machine.ip(f"link set eth0 address {mac}", "address flush dev eth0", f"address add {victim.address}/24 dev eth0",
                       f"route replace default via {host.gateway}",
                       f"neighbour replace {host.gateway} lladdr {host.gateway_mac} dev eth0")
            host.machine.ip(f"neighbour replace {victim.address} lladdr {mac} dev {host.bridge}")  # as if its ARP had succeeded
            expect_denied(f"{what} with the guest's address and the MAC {mac}", lab.outsider(machine), outcomes=(served(), *NO_RESPONSE))
        machine.ip("link set eth0 down")
    victim.run("nft", "delete table ip quiet")
    expect("requests with the key: the guest's first", sum(key in r.credentials for r in lab.site.requests), 1)
    expect("the guest itself, without a new lookup", guest.ask(API, lab.address), served(key))


def reused_address(case):
    """The set demo keeps the proxy running throughout."""
    lab, host, key, _ = start(case)
    own, addresses = lab.add_secret("own", domains=f"{API},{GIT}"), set()
    for number, (domains, outcome) in enumerate((
            (WITH_KEY, served(key)), (egress({GIT: "own"}, API), served()), (WITH_KEY, served(key)),
            (egress({API: "own"}), served(own)), (WITHOUT_KEY, served()))):
        case.start(cocoonset("next", egress=domains))
        guest = lab.guest("next")
        addresses.add(guest.machine.address)
        expect(f"the first request of guest {number}", guest.ask(), outcome)
        case.delete(name="next")
        wait("the lease is released", PATIENCE, lambda: len(host.leases()) == 1)
        case.watch.forget(guest.machine.vm_name)
    expect("their addresses", len(addresses), 1)


def unverified_addresses_are_refused(case):
    lab, host, key, guest = start(case)
    [port] = (link["ifname"] for link in json.loads(host.machine.run("ip", "-j", "link", "show", "master", host.bridge)))
    host.machine.ip(f"link set {port} nomaster address {host.gateway_mac}", f"route add {guest.machine.address} dev {port}")
    expect_denied("a request once the NIC has left the bridge", guest, API, lab.address, outcomes=(served(), *NO_RESPONSE))
    host.vk.kill()  # an agent classifies a NIC when it first sees the VM
    host.vk.start()
    expect_in("the message for a NIC that is routed", "bridge", lab.await_reason("Unsupported"))
    expect_denied("its request", guest, API, lab.address, outcomes=(served(), "503", *NO_RESPONSE))
    host.machine.ip(f"route delete {guest.machine.address} dev {port}", f"link set {port} master {host.bridge}")
    lab.await_reason("Ready")
    eventually("back on the bridge", lambda: guest.ask(timeout=SILENCE_SECONDS), served(key))

    def has_label():
        return "cocoonstack.io/egress-credentials" in case.api.get(f"/api/v1/nodes/{host.name}")["metadata"]["labels"]
    expect("the Node has its label", has_label(), True)
    usual = host.vk.env
    for variable, value, cause in (("VK_EGRESS_CA_SECRET", "", "VK_EGRESS_CA_SECRET"), ("VK_GUEST_NETWORK", "Off", "no network rules")):
        expect("exit status of the agent", host.vk.stop(), 0)
        host.vk.env = usual | {variable: value}
        host.vk.start()
        case.await_condition("Unsupported", cause)
        eventually("the Node has its label", has_label, False)
        expect_denied(f"a request with {variable}={value}", guest, API, lab.address, outcomes=(served(), *NO_RESPONSE))
        expect("proxies", proxy_pids(host), [])


def one_guest_cannot_exhaust_the_proxy(case):
    def count_served(client, held):
        for count in range(CONNECTIONS_MAX + 10):
            try:
                if exchange(held.enter_context(client.open(API, lab.address, timeout=15)))[:3] != "200":
                    return count
            except OSError:
                return count
        return "all"
    lab, host, key, guest = start(case, cocoonset("neighbour", egress=WITH_KEY))
    neighbour, before = lab.guest("neighbour"), proxy_pids(host)
    with contextlib.ExitStack() as held:
        expect("connections that are served without a proxy", count_served(lab.outsider(get_router()), held), "all")
    with neighbour.open() as earlier:
        with contextlib.ExitStack() as held:
            expect("the neighbour before", exchange(earlier), served(key))
            guest.resolve(API)
            expect("connections that one guest gets", count_served(guest, held), CONNECTIONS_MAX)
            expect("the neighbour meanwhile", [neighbour.ask(), exchange(earlier)], [served(key)] * 2)
        with contextlib.ExitStack() as held:
            for _ in range(FLOOD):
                silent = held.enter_context(guest.machine.socket())
                silent.setblocking(False)
                silent.connect_ex((lab.address, 443))
            expect("the neighbour beside silent connections", [neighbour.ask(), exchange(earlier)], [served(key)] * 2)
    eventually("the guest afterwards", lambda: guest.ask(timeout=SILENCE_SECONDS), served(key))
    expect("the proxy's process", proxy_pids(host), before)


def authors_cannot_read_the_key(case):
    """The author may write sets, may not read Secrets, and owns the server RELAYED. The CA is in the same namespace."""
    def create(name, **spec):
        author.api.must("POST", case.sets, cocoonset(name, nodePool=case.pool, **spec))
    lab, host, key, _ = start(case)
    author = account_with_rules(case, "author", {"apiGroups": [SET[:-1]], "resources": ["cocoonsets"], "verbs": ["*"]})
    expect("reading the Secret", author.api.call("GET", f"{case.core}/secrets/key")[0], 403)
    opaque, own = lab.add_secret("opaque", kind="Opaque", domains=RELAYED), lab.add_secret("own", domains=RELAYED)
    lab.add_secret("cookie", domains=RELAYED, header="Cookie")
    for secret in ("key", "opaque", "cookie", CA_SECRET):
        create(secret, egress=egress({API: "key", RELAYED: secret}))
        lab.await_reason("InvalidSecret", secret)
        case.await_running(secret)
        expect(f"the Secret {secret} for the author's server", (lab.guest(secret).ask(RELAYED), lab.relayed.requests), ("503", []))
    create("control", egress=egress({RELAYED: "own"}), agent={"envFrom": [{"secretRef": {"name": "opaque"}}]})
    case.await_running("control")
    expect("a Secret that names that server", lab.guest("control").ask(RELAYED, line="GET /echo"), f"200 {own}")
    expect_in("an ordinary Secret as a variable", opaque, variables(host, case, "control"))

    for secret, field, value in (("key", "value", key), (CA_SECRET, "tls.key", lab.ca()["tls.key"].splitlines()[1])):
        reference = {"name": secret, "key": field, "optional": True}
        for name, agent in ((f"all-{secret}", {"envFrom": [{"secretRef": {"name": secret}}]}),
                            (f"one-{secret}", {"env": [{"name": "KEY", "valueFrom": {"secretKeyRef": reference}}]})):
            create(name, agent=agent)
            case.await_condition(f"{case.namespace}/{secret}", "cocoonstack.io/egress-", name=name)
            wait(f"the guest of {name} runs", PATIENCE,  # without its variables, its pod is not Ready
                 lambda name=name: "yes" in host.cocoon("vm", "exec", case.vm_name(f"{name}-0"), "--", "echo", "yes", check=False))
            expect(f"{name} has the value", value in variables(host, case, name), False)
        expect("an object has the value", value in case.kubectl("get", "cocoonsets,pods,events", "-o", "json"), False)


def missing_secret(case):
    lab, _, key, _ = start(case, cocoonset("early", egress=egress({API: "late"}, RELAYED)))
    expect_in("the message", "late", lab.await_reason("SecretNotFound", "early"))
    guest = lab.guest("early")
    expect("its name, and another", [guest.ask(headers="Authorization: own\r\n"), guest.ask(RELAYED)], ["503", served()])
    fill_pool(case, cocoonpool(case, template={"egress": WITH_KEY}))
    case.apply(cocoonclaim("one", credentials=[{"domain": API, "secretName": "late"}]))
    await_claim(case, "one", "CredentialsNotReady", "late")
    expect("requests that arrived", [request.credentials for request in lab.site.requests], [(key,)])
    late = lab.add_secret("late")
    eventually("once the Secret exists", guest.ask, served(late), 90)
    expect("the claim's guest", lab.guest(await_claim(case, "one")["podName"].removesuffix("-0")).ask(), served(late))


def killed_proxy_and_agent(case):
    def expect_closed():
        for name in (API, RELAYED):
            expect_denied(name, guest, name, *lab.zone[name], outcomes=("refused", "timeout"))
        expect("a connection of a guest without a credential", exchange(direct), served())
        expect("a user takes a high port, and the proxy's",
               [as_user(host, NOBODY, f"socket.create_server(('', {port}))") for port in (8443, PROXY_PORT)], ["", "PermissionError"])

    def expect_restored():
        eventually("all requests", lambda: [guest.ask(), guest.ask(RELAYED), plain.ask()], [served(key), served(), served()])
    lab, host, key, guest = start(case, cocoonset("plain", egress=WITHOUT_KEY))
    plain, before = lab.guest("plain"), case.boot_ids()
    expect_restored()
    direct = case.stack.enter_context(plain.open())
    with proxy_killed(host):
        expect_closed()
    expect_restored()
    with guest.open() as connection:
        expect("an open connection", exchange(connection), served(key))
        host.vk.kill()
        wait("the proxy ends with the agent", PATIENCE, lambda: not proxy_pids(host))
        expect("the same afterwards", exchange(connection), "closed")
    expect_closed()
    host.vk.start()
    expect_restored()
    case.expect_kept(before)


def unused_costs_nothing(case):
    def has_trust(pod):
        return bool(case.kubectl("exec", pod, "--", "sh", "-c", "printenv SSL_CERT_FILE; grep -rsl 'BEGIN CERTIFICATE' /etc /run; :"))

    def costs():
        return {"process": bool(proxy_pids(host)), "socket": bool(host.machine.run("ss", "-Hltn", f"sport = {PROXY_PORT}")),
                "rule": bool(re.search(rf"(dport |to :){PROXY_PORT}\b|skuid", host.machine.run("nft", "list", "ruleset"))),
                "trust": has_trust("demo-0"),
                "condition": "CredentialsReady" in json.dumps([case.cocoonset()["status"], case.pods()["demo-0"]["status"]])}

    def has_read_a_secret():
        return f"{case.core}/secrets" in (case.cluster.dir / "audit.log").read_text()
    lab = Lab(case)
    host, key = lab.add_host(), lab.add_secret()
    before = case.start(cocoonset(egress=WITHOUT_KEY), cocoonset("neighbour", egress=WITHOUT_KEY))
    nothing = dict.fromkeys(costs(), False)
    expect("before the first credential", (lab.guest().ask(), costs(), lab.ca(), has_read_a_secret()), (served(), nothing, {}, False))
    case.edit(egress=WITH_KEY)
    lab.await_reason("Ready")
    expect("with one", (lab.guest().ask(), costs(), has_read_a_secret()), (served(key), dict.fromkeys(nothing, True), True))
    expect("the neighbour's trust and certificate", (has_trust("neighbour-0"), lab.guest("neighbour").is_from_the_lab(API)), (False, True))
    case.edit(egress=WITHOUT_KEY)
    # The guest keeps its bundle, because running programs have its path.
    eventually("after the last one", lambda: (lab.guest().ask(), costs()), (served(), nothing | {"trust": True}), 90)
    case.expect_kept(before)


CASES = [requests_are_checked, policies_hold, baseline_holds, flushed_tables, no_proxy_without_the_failsafe,
         only_its_guest_gets_the_key, reused_address, unverified_addresses_are_refused, one_guest_cannot_exhaust_the_proxy,
         authors_cannot_read_the_key, missing_secret, killed_proxy_and_agent, unused_costs_nothing]
