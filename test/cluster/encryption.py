"""A cluster with encryption.mode=Encrypt, whose daemons have the chart's rights."""
from cases import PATIENCE
from cluster import wait
from tenants import TenantCluster, render

ENCRYPT = {"SNAPSHOT_ENCRYPTION": "Encrypt"}
KEYS = "/api/v1/namespaces/cocoon-keys"


class ClusterWithKeys(TenantCluster):
    """Only the nodes that are given ENCRYPT use them."""

    def start_servers(self):
        super().start_servers()
        self.apply(render(["encryption"], "encryption.mode=Encrypt", "registry.url=registry.example"))
        wait("the role for keys", PATIENCE, lambda: self.agent.api.call("GET", f"{KEYS}/secrets/none")[0] == 404)


class EncryptingCluster(ClusterWithKeys):
    def start_daemons(self):
        self.env["REQUIRE_ENCRYPTION"] = "true"
        super().start_daemons()

    def add_node(self, **environment):
        return super().add_node(**{**ENCRYPT, **environment})
