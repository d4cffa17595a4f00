"""Examples of E2B's cookbook, unchanged, with a scripted model. cells.py runs them.
COOKBOOK is the path of a checkout, in which each example has its node_modules or .venv.

The examples are those of e2b-dev/e2b-cookbook at commit a6f5512, with the versions of their lock files. Each must write its
chart. On a busy machine without KVM, the SDKs' default limits can be too short, so a TypeScript cell gets 4 minutes instead
of 1."""
import collections
import csv
import json
import shutil
import subprocess

from cases import PATIENCE, expect, expect_in
from cluster import REPO, Mismatch

# The SDK allows a minute for a cell, and a busy emulated guest can need longer for a chart.
TSX = ["node", f"--import={REPO}/test/e2b/upstream_timers.mjs", "--import=tsx", "app.ts"]
PI = """import numpy as np, matplotlib.pyplot as plt
x, y = np.meshgrid(np.linspace(0, 1, 40), np.linspace(0, 1, 25))
inside = x * x + y * y <= 1
plt.scatter(x, y, c=np.where(inside, 'orange', 'grey').ravel())
plt.title(f'{inside.sum()} of {inside.size} inside')
plt.show()"""
CITIES = """import pandas as pd, matplotlib.pyplot as plt
days = pd.read_csv('/home/user/city_temperature.csv', low_memory=False)
hottest = days.groupby('City').AvgTemperature.mean().nlargest(5).index
print(len(days), 'rows; the hottest is', hottest[0])
days[days.City.isin(hottest)].pivot_table('AvgTemperature', 'Year', 'City').plot(title='Five cities')
plt.show()"""
# Without scikit-learn, whose import takes minutes in a busy emulated guest.
TREE = """import pandas as pd
train, test = pd.read_csv('/home/user/train.csv'), pd.read_csv('/home/user/test.csv')
stump = lambda rows: rows.groupby('Sex').Survived.mean() > 0.5
pd.Series({n: (train.Sex.map(stump(train[:n])) == train.Survived).mean() for n in (10, 100, 891)}).plot()
print(test.Sex.map(stump(train)).sum(), 'of', len(test), 'survive')"""
SINE = """import numpy as np, matplotlib.pyplot as plt
x = np.linspace(0, 2 * np.pi, 101)
print('the peak is', np.sin(x).max())
plt.plot(x, np.{}(x))
plt.show()"""
FIBONACCI = """python3 - <<'END'
import matplotlib.pyplot as plt
numbers = [1, 1]
while len(numbers) < 50:
    numbers.append(sum(numbers[-2:]))
plt.plot(numbers)
plt.savefig('fibonacci.png')
print(numbers[-1])
END"""


def rows(path):
    with open(path, newline="") as file:
        return list(csv.DictReader(file))


def claude_code_interpreter_js(folder, run):
    output = run(TSX, "image.png", ("monte carlo", ("execute_python", {"code": PI})))
    inside = sum((x / 39) ** 2 + (y / 24) ** 2 <= 1 for x in range(40) for y in range(25))
    expect_in("the chart's title", f"title: '{inside} of 1000 inside'", output)


def openai_js(folder, run):
    output = run(TSX, "temperature_analysis.png", ("hottest cities", ("execute_python", {"code": CITIES})))
    days, cities = rows(folder / "city_temperature.csv"), collections.defaultdict(list)
    for day in days:
        if day["AvgTemperature"]:
            cities[day["City"]].append(float(day["AvgTemperature"]))
    hottest = max(cities, key=lambda city: sum(cities[city]) / len(cities[city]))
    expect_in("the cell's output", f"{len(days)} rows; the hottest is {hottest}", output)


def openai_ml_dataset_js(folder, run):
    output = run(TSX, "result.png", ("decision tree", "Split by sex."), ("Split by sex.", f"```python\n{TREE}\n```"))
    sexes = [row["Sex"] for row in rows(folder / "test.csv")]
    expect_in("the cell's output", f"{sexes.count('female')} of {len(sexes)} survive", output)


def langchain_python(folder, run):
    output = run([".venv/bin/python", "-c", "from langchain_e2b_python.main import main; main()"], "chart.png",
                 ("sinus", ("code_interpreter", {"code": SINE.format("sinus")})),
                 ("AttributeError", ("code_interpreter", {"code": SINE.format("sin")})),
                 ("the peak is 1.0", "Here it is."))
    expect("the last line", output.splitlines()[-1], "Saved chart to chart.png")


def stirrup_python(folder, run):
    run([".venv/bin/python", "main.py"], "output/fibonacci.png", ("Fibonacci", ("code_exec", {"cmd": FIBONACCI})),
        ("12586269025", ("finish", {"reason": "The chart is saved.", "paths": ["fibonacci.png"]})))


ALL = [claude_code_interpreter_js, openai_js, openai_ml_dataset_js, langchain_python, stirrup_python]


def run_example(example, checkout, tenant, script):
    """In a copy without pictures, since the checkout has those of its authors' runs."""
    source = checkout / "examples" / example.__name__.replace("_", "-")
    folder = tenant.case.cluster.dir / source.name
    shutil.copytree(source, folder, ignore=shutil.ignore_patterns("*.png", ".env", "node_modules", ".venv"))
    packages = "node_modules" if source.name.endswith("-js") else ".venv"
    (folder / packages).symlink_to((source / packages).resolve(strict=True))
    keys = dict.fromkeys(("OPENAI_API_KEY", "ANTHROPIC_API_KEY", "OPENROUTER_API_KEY"), "none")
    inherited = {name: value for name, value in tenant.environment().items()
                 if name in ("PATH", "SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS") or name.startswith("E2B_")}

    def run(words, picture, *steps):
        script[:] = steps
        done = subprocess.run(words, cwd=folder, env={**inherited, **keys, "HOME": str(folder)}, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=10 * PATIENCE)
        (folder / "output.txt").write_text(done.stdout)
        if done.returncode or script or not (folder / picture).exists():
            raise Mismatch(f"{source.name}: exit {done.returncode}, {len(script)} replies unused:\n{done.stdout[-4000:]}")
        data = (folder / picture).read_bytes()
        expect(f"the start and end of {picture}", (data[:4], data[-8:-4]), (b"\x89PNG", b"IEND"))
        return done.stdout
    example(folder, run)
    expect(f"the sandboxes after {source.name}", json.loads(tenant.rest("GET", "/v2/sandboxes").text), [])
