"""Runs a server without root on a port below 1024 of loopback: unprivileged UID PORT COMMAND...

The listening socket is the command's descriptor 3. With the capability to bind such ports instead, the server could
pose as the registry while that restarts."""
import os
import socket
import sys

DESCRIPTOR = 3


def main(user: str, port: str, *command: str) -> None:
    listener = socket.create_server(("127.0.0.1", int(port)))
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # connections inherit it
    os.dup2(listener.fileno(), DESCRIPTOR)
    os.set_inheritable(DESCRIPTOR, True)
    os.chdir("/")
    os.execvp("setpriv", ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--no-new-privs",
                          "--inh-caps=-all", "--pdeathsig=keep", *command])


if __name__ == "__main__":
    main(*sys.argv[1:])
