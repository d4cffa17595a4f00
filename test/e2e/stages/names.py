"""Guests resolve names as the pods of their namespace do, with the README's values."""
from rig import services
from rig.shell import apply, get, run, sh, until
from scenario import expect

from .common import IMAGE, Guest, await_condition, await_one_vm, await_rollout, created, vm_hosts

# Each line of /tmp/fetched is one attempt. The guest's own loop does not need the agent, as kubectl exec does.
KEEP_FETCHING = """(while [ ! -e /tmp/enough ]; do curl -sS -m 4 http://web/ || echo failed; sleep 0.2; done) > /tmp/fetched 2>&1 < /dev/null &"""


def expect_names(guest):
    expect(f"http://web/ in {guest.name}", until("the Service", lambda: guest.sh("curl -sS -m 10 http://web/")), "web")
    expect("a name that only the cluster's DNS knows", services.SITE_ADDRESS in guest.sh("nslookup -type=a wiki.corp.example"), True)


def restart_agent(guest):
    guest.sh(KEEP_FETCHING)
    until("the first fetch", lambda: guest.sh("cat /tmp/fetched"))
    before = int(guest.sh("wc -l < /tmp/fetched"))
    run("kubectl", "delete", "pod", "-n", "cocoon-node", "-l", "app.kubernetes.io/name=vk-cocoon",
        f"--field-selector=spec.nodeName={guest.host().name}")
    await_rollout()
    guest.expect_kept()
    results = guest.sh("touch /tmp/enough; cat /tmp/fetched").splitlines()
    expect(f"the results of {len(results) - before} fetches during the restart", (set(results), len(results) > before + 3), ({"web"}, True))


def cluster_names():
    """Also after a fork, a move where there is a second host, and a restart of the agent."""
    guest = Guest.of_readme()
    apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "labels": {"app": "web"}},
           "spec": {"terminationGracePeriodSeconds": 0, "containers": [{"name": "web", "image": IMAGE, "command": [
               "sh", "-c", "mkdir /www; echo web > /www/index.html; exec httpd -f -h /www"]}]}})
    await_condition("pod/web", "Ready")
    with created("Service", "web", {"selector": {"app": "web"}, "ports": [{"port": 80}]}, api="v1"):
        services.add_cluster_name("web.default.svc.cluster.local", get("service", "web")["spec"]["clusterIP"])
        services.add_cluster_name("wiki.corp.example", services.SITE_ADDRESS)
        expect_names(guest)
        run("kubectl", "cocoon", "fork", guest.name, "forked")
        expect_names(Guest("forked"))
        run("kubectl", "delete", "cocoonset", "forked")
        await_one_vm()
        if len(vm_hosts()) > 1:
            source = guest.host()
            run("kubectl", "drain", source.virtual_node, "--timeout=15m")
            guest.expect_kept()
            run("kubectl", "uncordon", source.virtual_node)
            expect("the guest has moved", guest.host() != source, True)
            expect_names(guest)
        restart_agent(guest)
        expect_names(guest)
    sh("kubectl delete pod web")
    expect("the queries that reached a public server", services.PUBLIC_QUERIES.read_text().split(), [])
