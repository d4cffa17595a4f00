"""A guest of `make up` uses a key that it does not hold."""
import contextlib
import json
import os

from isolation import as_user
from machine import INTERNET, NAME, STRANGER
from steps import PATIENCE, set_of

from lab_https import Site, fingerprint
from scenario import expect


@contextlib.contextmanager
def credential_kept(m, pod):
    """The guest has a credential meanwhile. It must work before and afterwards, with the same CA."""
    def set_egress(egress):
        m.shell(f"kubectl patch cocoonset {set_of(pod)} --type=merge -p '{json.dumps({'spec': {'egress': egress}})}'")

    def use():
        m.shell(f"kubectl wait pod/{pod} --for=condition=vm.cocoonstack.io/CredentialsReady --timeout={PATIENCE}s")
        code = f"import urllib.request; print(urllib.request.urlopen('https://{NAME}/', timeout=120).read().decode())"
        expect("the key that the server got", m.shell(f'kubectl exec {pod} -- python3 -c "{code}"'), fingerprint(key))
        return m.get("secret -n cocoon-node cocoon-egress-ca")["data"]

    def readable_copies(uid):
        return m.shell("kubectl get secret -n cocoon-node cocoon-egress-ca -o 'jsonpath={.data.tls\\.key}' | base64 -d | sed -n 2p |"
                       f"{as_user(uid)} grep -rlsFf - {m.data}/{{private/etcd,logs,user}} /run || true").split()
    key = f"Bearer {os.urandom(16).hex()}"
    m.shell(f"kubectl cocoon credential site --domain {NAME}", stdin=key)
    with Site(m.authority.server_context(NAME), INTERNET):
        set_egress({"domains": [{"name": NAME, "credential": {"secretName": "site"}}]})
        ca = use()
        expect("root finds the CA's key; what another user finds", (bool(readable_copies(0)), readable_copies(STRANGER)), (True, []))
        yield
        expect("the CA is the same", use() == ca, True)
    set_egress(None)
    m.shell("kubectl delete secret site")
