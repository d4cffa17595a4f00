"""rename() and watch() of the Python client, in a process guest. client_features.py runs these parts."""
import asyncio
import errno

from client_cases import PATIENCE, expect, raised
from cocoon_sandbox import CommandLost, FileError, FileEvent, Timeout, Unsupported, attach


def unread(watch):
    events = []
    while batch := watch.read(wait=False):
        events += batch
    return [f"{event.kind} {event.path}{'/' * event.is_dir}" for event in events]


def renames(user, box):
    box.shell("mkdir /r; cd /r; echo a > a; echo b > b; ln -s none link", check=True)
    box.rename("/r/a", "/r/b")
    box.rename("/r/link", "/r/new/-link\n")
    box.rename("/r/new", "~/renamed")
    raised(FileNotFoundError, "/r/a", box.rename, "/r/a", "/r/not/made")
    raised(IsADirectoryError, "/tmp", box.rename, "/r/b", "/tmp")
    raised(ValueError, "the new name", box.rename, "/r/b", "/tmp/")
    raised(ValueError, "home directory", box.rename, "~", "/r/home")
    expect("another file system", raised(FileError, "mv", box.rename, "/r/b", "/proc/b").errno, errno.EXDEV)
    expect("the files", ([item.name for item in box.list("/r")], box.read("/r/b"), box.list("~/renamed")[0].target),
           (["b"], b"a\n", "none"))
    alone = attach(box.name, sessions=False, **user.access)
    raised(Unsupported, "needs a session", alone.rename, "/r/b", "/r/c")
    raised(Unsupported, "needs a session", alone.watch, "/r")


def watches(_, box):
    box.shell("mkdir -p /w/old /outside/tree; touch /outside/tree/leaf; ln -s /outside /w/link", check=True)
    raised(FileNotFoundError, "/none", box.watch, "/none")
    raised(NotADirectoryError, "leaf", box.watch, "/outside/tree/leaf")
    with box.watch("/w") as flat, box.watch("/w", recursive=True) as deep:
        raised(Timeout, "watch", flat.read, timeout=0.1)
        for script, wanted in (
                ("echo > a; chmod 600 a; mv a 'b\n'; rm b?",
                 ["create a", "write a", "attributes a", "rename a", "create b\n", "remove b\n"]),
                (": > old/x; : > link/x", ["create old/x"]),
                ("mv /outside/tree .", ["create tree/", "create tree/leaf"]),
                ("mv tree old", ["rename tree/", "create old/tree/", "create old/tree/leaf"]),
                ("rm old/tree/leaf", ["remove old/tree/leaf"]),
                ("mv old /outside; : > /outside/old/tree/y", ["rename old/"])):
            box.shell(script, cwd="/w", check=True)
            expect(script, (unread(deep), unread(flat)), (wanted, [event for event in wanted if "/" not in event[:-1]]))
        box.remove("/w", recursive=True)
        expect("the last event", next(deep), FileEvent("remove", "link"))
        raised(FileNotFoundError, "removed or moved", deep.read, timeout=PATIENCE)
    raised(CommandLost, "watch", flat.read)

    async def first_event():
        async with await box.aio.watch("/outside") as watch:
            return (await asyncio.gather(anext(aiter(watch)), box.aio.mkdir("/outside/\udcff")))[0]
    expect("with asyncio", asyncio.run(first_event()), FileEvent("create", "\udcff", True))


def overflow(_, box):
    names = [letter * 250 for letter in "ab"]
    for name in names:
        box.write(f"/o/{name}", "")
    count = int(box.read("/proc/sys/fs/inotify/max_queued_events")) + 10000
    with box.watch("/o", recursive=True) as watch:
        box.shell(f"exec 3>>{names[0]} 4>>{names[1]}; for n in $(seq {count}); do echo >&3; echo >&4; done; mkdir late",
                  cwd="/o", check=True)
        expect("the kinds of events", set(unread(watch)), {"overflow ", *(f"write {name}" for name in names)})
        box.mkdir("/o/late/seen")
        expect("in a directory whose creation was lost", unread(watch), ["create late/seen/"])


PARTS = [renames, watches, overflow]
