"""What guests with their own kernel trust. They are simulated, and really run the node's scripts."""
import base64
import subprocess

from cases import cocoonset, expect
from credential_lab import CA_SECRET, Lab, egress, eventually, served
from https_probe import API

BUNDLE = "/etc/cocoon/ca-bundle.crt"
VARIABLES = "echo $SSL_CERT_FILE $REQUESTS_CA_BUNDLE $NODE_EXTRA_CA_CERTS $GIT_SSL_CAINFO"
POLL_SECONDS = 60  # of a node for the CA's Secret


def guests_trust_the_ca(case):
    def sh(script, pod="demo-0"):
        return case.kubectl("exec", pod, "--", "sh", "-c", script).strip()
    lab = Lab(case)
    lab.add_host()
    key, own = lab.add_secret(), f"{BUNDLE} {BUNDLE} {BUNDLE} own"
    before = case.start(cocoonset(toolboxes=["shell"], egress=egress({API: "key"}), agent={
        "command": ["sh", "-c", f"{VARIABLES} >>/tmp/started; exec sleep 3600"], "env": [{"name": "GIT_SSL_CAINFO", "value": "own"}]}))
    lab.await_reason("Ready")
    eventually("the variables of the command", lambda: sh("cat /tmp/started; :"), own)
    expect("those of an exec, and in a toolbox", (sh(VARIABLES), sh(VARIABLES, "demo-shell")), (own, " ".join([BUNDLE] * 4)))
    first = lab.ca()["tls.crt"].strip()
    expect("the bundle has the CA", first in sh(f"cat {BUNDLE};"), True)

    # An administrator's file may hold the certificate together with its key.
    pair = subprocess.run("openssl req -x509 -newkey rsa:2048 -nodes -keyout /dev/stdout -subj /CN=own -addext keyUsage=keyCertSign".split(),
                          check=True, capture_output=True).stdout
    secret = case.api.must("GET", f"{case.core}/secrets/{CA_SECRET}")
    secret["data"] = dict.fromkeys(("tls.crt", "tls.key"), base64.b64encode(pair).decode())
    case.api.must("PUT", f"{case.core}/secrets/{CA_SECRET}", secret)
    second = pair[pair.index(b"-----BEGIN CERTIFICATE"):].decode().strip()
    eventually("the bundle after a rotation", lambda: sh(f"grep -v '^#' {BUNDLE}"), second, 2 * POLL_SECONDS)
    eventually("a request that trusts only the new CA", lab.guest().ask, served(key))
    expect("starts of the command", sh("cat /tmp/started;"), own)
    case.expect_kept(before)
