#!/usr/bin/env python3
"""The README's installation on three kubeadm nodes, two of which become VM hosts, and all that is tested on it."""
import sys

from rig import runner
from stages import copies, e2b_server, guests, installation, lost_hosts, maintenance, names


def download():
    installation.download()
    e2b_server.download()


if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 3, download, installation.install, [
        guests.egress, names.cluster_names, guests.hibernate, installation.helm_test, guests.pool, guests.network_policy, maintenance.drain,
        maintenance.refused_guard, lost_hosts.lost_host, lost_hosts.live_host, lost_hosts.wrong_taint, lost_hosts.lost_after_a_drain,
        copies.copied_guests, copies.lost_during_a_copy, copies.lost_during_a_first_drain, lost_hosts.wiped_host,
        maintenance.autoscaler_taints,
        maintenance.reboot, maintenance.new_qemu, maintenance.new_values, guests.credential, e2b_server.e2b, installation.uninstall]))
