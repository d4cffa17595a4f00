# The chart's defaults are the recommended values, apart from this one, which needs hosts.nodeCIDRs: the IPv4 ranges of your nodes.
node:
  approveCertificates: true   # the operator approves the agents' serving certificates and their renewals
