"""What the guest of guest_images.py runs: a small code browser over Python's own library, so that its memory holds real
text, real pointers and a real B-tree. Modules are kept parsed in the heap, their text in SQLite in the current folder.

Each line of the console names a step and a seed; the answer is a line `finished STEP`."""
import ast
import gc
import json
import logging
import pathlib
import random
import sqlite3
import subprocess
import sys
import threading
import time

LIBRARY = pathlib.Path(ast.__file__).parent
PARSED_SOURCE_BYTES = 4 << 20  # a tree is about thirty times its source


def shell(command: str) -> None:
    with open("commands.log", "wb") as output:
        subprocess.run(command, shell=True, check=True, stdout=output)


def report_health() -> None:
    """A service that nobody uses still wakes up and logs."""
    while True:
        logging.info("load %s", pathlib.Path("/proc/loadavg").read_text().strip())
        time.sleep(1)


class Browser:
    def __init__(self) -> None:
        self.store = sqlite3.connect("browser.sqlite")
        self.parsed: dict[pathlib.Path, ast.Module] = {}
        self.history: list[str] = []
        self.rows = 0
        self.chance = random.Random()

    def parse(self, modules: list[pathlib.Path]) -> None:
        # The collector would walk the growing heap again and again, which takes minutes under emulation.
        gc.disable()
        self.parsed.update((module, ast.parse(module.read_bytes())) for module in modules)
        gc.enable()
        gc.collect()

    def serve(self, requests: int) -> None:
        """Each request reads a few lines, counts the view in a transaction of its own, and outlines a module."""
        modules = list(self.parsed)
        for _ in range(requests):
            first = self.chance.randrange(self.rows) + 1
            with self.store:
                excerpt = self.store.execute("SELECT code FROM source WHERE rowid >= ? LIMIT 3", [first]).fetchall()
                self.store.execute("UPDATE source SET views = views + 1 WHERE rowid = ?", [first])
            tree = self.parsed[self.chance.choice(modules)]
            outline = [getattr(statement, "name", statement.lineno) for statement in tree.body[-6:]]
            self.history.append(json.dumps({"excerpt": excerpt, "outline": outline}))

    def warm(self) -> None:
        modules = sorted(LIBRARY.rglob("*.py"))
        with self.store:
            self.store.execute("CREATE TABLE source (module, code, permalink DEFAULT (randomblob(12)), views DEFAULT 0)")
            for module in modules:
                # SQLite splits the text: a call from Python for each line is several times slower.
                lines = json.dumps(module.read_text(errors="replace").splitlines())
                self.rows += self.store.execute("INSERT INTO source (module, code) SELECT ?, value FROM json_each(?)",
                                                [str(module), lines]).rowcount
            self.store.execute("CREATE INDEX permalinks ON source (permalink)")
        chosen, size = [], 0
        while size < PARSED_SOURCE_BYTES:
            chosen.append(modules.pop())
            size += chosen[-1].stat().st_size
        self.parse(chosen)
        threading.Thread(target=report_health, daemon=True).start()

    def light(self) -> None:
        self.serve(200)
        shell(f"set -e; find {LIBRARY} -name '*.py' -size +40k; du -s /usr; free; ps; tail service.log")
        shell(f"{sys.executable} -m calendar 2000")

    def round(self) -> None:
        self.serve(40)
        shell("tail service.log | sort")

    def heavy(self) -> None:
        self.parse(self.chance.sample(list(self.parsed), len(self.parsed) // 2))
        with self.store:
            self.store.execute("UPDATE source SET views = views + 10")
        self.store.execute("VACUUM")
        shell(f"tar -c -z -f backup.tar.gz -C {LIBRARY} .")


def main() -> None:
    logging.basicConfig(filename="service.log", level=logging.INFO, format="%(asctime)s %(message)s")
    browser = Browser()
    steps = {"warm": browser.warm, "light": browser.light, "round": browser.round, "heavy": browser.heavy}
    print("finished boot", flush=True)
    for order in sys.stdin:
        step, seed = order.split()
        browser.chance.seed(seed)
        steps[step]()
        print("finished", step, flush=True)


if __name__ == "__main__":
    main()
