# For AKS. Not run on it. The defaults of the chart suit it, so this file sets no value.
# Create the VM hosts' node pool with --os-sku Ubuntu2404, and with a VM size that has nested virtualization.
# Ubuntu 22.04, the default up to Kubernetes 1.34, has Linux 5.15, which is too old. Azure Linux 3's standard kernel
# lacks CONFIG_NF_TABLES_BRIDGE and CONFIG_NFT_FIB_INET, which the guests' firewall needs.
