"""The pod's command: a program that loads its trusted roots once, and keeps running through moves and forks.

It calls the function that a JSON line on port 7000 names, and returns its own identity and the result."""
import json
import os
import socket
import ssl
import threading
import time
import urllib.request

from https_probe import API, NO_RESPONSE, Client, exchange

IDENTITY, CLIENT, histories = os.urandom(8).hex(), Client(ssl.create_default_context()), {}


def follow(name):
    """Repeats a request on one connection until its outcome changes."""
    def repeat():
        with connection:
            while (outcome := exchange(connection, f"GET /follow/{name}")) == history[0] and outcome not in NO_RESPONSE:
                time.sleep(1)
        history.append(outcome)
    connection = CLIENT.open(name)
    history = histories[name] = [exchange(connection, f"GET /follow/{name}")]
    threading.Thread(target=repeat, daemon=True).start()
    return history[0]


def events(stream):
    with urllib.request.urlopen(f"https://{API}/events/{stream}", timeout=60, context=CLIENT.context) as response:
        first = response.readline()
        CLIENT.ask(line=f"GET /next/{stream}")
        return (first + response.read()).decode()


FUNCTIONS = {"ask": CLIENT.ask, "unusual_requests": CLIENT.unusual_requests, "follow": follow, "history": histories.get,
             "events": events, "echo": lambda name: CLIENT.ask(name, line="GET /echo")}
with socket.create_server(("", 7000)) as listener:
    while True:
        with listener.accept()[0] as caller, caller.makefile("rw") as stream:
            function, *arguments = json.loads(stream.readline())
            try:
                result = FUNCTIONS[function](*arguments)
            except Exception as error:
                result = repr(error)
            json.dump([IDENTITY, result], stream)
