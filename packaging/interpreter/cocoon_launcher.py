"""cocoon_launcher.py PATH MODULE ARGUMENT...: runs a kernel that is based on ipykernel, without a port.

ipykernel listens on a TCP port of loopback for the output of forked children, whatever its transport. A public
sandbox's visitors could reach that port, so the Unix socket PATH takes its place."""
import os
import runpy
import sys
from typing import Any

import cocoon_streams
import zmq  # type: ignore[import-not-found]
from ipykernel.iostream import IOPubThread  # type: ignore[import-not-found]
from zmq.eventloop.zmqstream import ZMQStream  # type: ignore[import-not-found]

ADDRESS = f"ipc://{sys.argv.pop(1)}"
LINGER_MILLISECONDS = 3000


def listen(thread: Any) -> None:
    socket = thread.socket.context.socket(zmq.PULL)
    socket.linger = 0
    socket.bind(ADDRESS)
    thread._pipe_uuid, thread._pipe_in = os.urandom(16), ZMQStream(socket, thread.io_loop)
    thread._pipe_in.on_recv(thread._handle_pipe_msg)


def connect(_: Any) -> tuple[Any, Any]:
    context = zmq.Context()  # the parent's does not work after a fork
    socket = context.socket(zmq.PUSH)
    socket.linger = LINGER_MILLISECONDS
    socket.connect(ADDRESS)
    return context, socket


IOPubThread._setup_pipe_in, IOPubThread._setup_pipe_out = listen, connect
cocoon_streams.install()
runpy.run_module(sys.argv.pop(1), run_name="__main__", alter_sys=True)
