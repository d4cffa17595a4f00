"""A kubeadm cluster whose hosts are sets of namespaces on this machine. Each module uses only those above it:

    shell       runs commands, and names the rig's folder
    downloads   what must be in the cache before the rig starts
    services    the rig's first process: the network, DNS, two registries and etcd
    lifetime    starts and ends the rig's namespaces, and enters them
    host        one host: its power, files and processes
    kubeadm     makes a cluster of hosts
    runner      the command line of a test that runs on the rig

The modules keep no state, so a second process can continue with a rig that is running."""
import pathlib
import sys

sys.path += [str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ("cluster", "local")]
