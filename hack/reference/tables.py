"""The tables of events, metrics, conditions, reasons, variables and annotations, from the descriptions beside their definitions.

A page is handwritten, except between `<!-- generated: KIND GROUP -->` and `<!-- end -->`. FORMS has each kind's source."""
import functools
import re
import sys
from collections.abc import Iterator

from .markdown import ROOT, TABLE, prose

FORMS = {
    "Event": "above its macro or its call, write /* Event NAME (Warning, Pod): When it is recorded. */",
    "Condition": "above the code that sets it, write /* Condition TYPE (GROUP): What it means. */, with a group of conditions.md",
    "Reason": "above its macro or its first use, write /* Reason NAME (GROUP[, COLUMN]): What it means. */, with the group of its table",
    "Variable": "above the code that reads it, write /* Variable NAME (DEFAULT): What it does. */",
    "Metric": "declare it with a literal name, a help string that lists the values of its labels, and an array of labels in that file",
    "Flag": "give it a line in op_options_usage(): --NAME VALUE, two spaces, what it does, and (VARIABLE, default VALUE)",
    "Key": 'in libcocoon-common/meta/writers.txt, put a line "#: What it does." above its row',
}
EVENT_CALLS = {"cocoon-operator": r"\b(?:cc_event_record|op_snapshot_event)\(",
               "vk-cocoon": r"\b(?:vk_event_\w+|vk_dns_client_warn|cc_event_record|record|vk_op_fail|failed|fail|warn)\(|\b(?:ret_)?reason\s*=(?!=)"}
NAME = r'"([A-Z]\w*[a-z][A-Z]\w*|[A-Z]{2,}[a-z]\w*)"'
STRING = r'((?:\s*"[^"]*")+)'
METRIC = (r'(?i)(?:_(counter|gauge|histogram)\([^"();]*|METRIC_(gauge), |\b(COUNTER|HISTOGRAM)\()\s*"(\w+)",' + STRING + r",\s*(\w+)")
# Where the reasons of one condition are defined. Other conditions have reasons of the same names, so these are checked apart.
REASONS_OF_GROUPS = {
    "EnvironmentDelivered": {"libcocoon-common/meta/env_report.h": r'#define CC_ENV_\w+ "(\w+)"',
                             "cocoon-operator/plan/environment.c": r'\{\s*[A-Z_]+, "(\w+)"'},
    "NetworkPolicyEnforced": {"vk-cocoon/provider/publish/enforcement.c": r'\] = "(\w+)"',
                              "cocoon-operator/plan/network.c": r'\{\s*[A-Z_]+, "(?!Unschedulable)(\w+)"'},
    "CredentialsReady": {"libcocoon-common/meta/credentials.h": r'#define CC_CREDENTIALS_\w+ "(\w+)"',
                         "cocoon-operator/plan/network.c": r'\{\s*[A-Z_]+, "(?!StaticToolbox)(\w+)"'},
    "VMHostReady": {"libcocoon-common/meta/host_fitness.h": r'#define CC_HOST_REASON_\w+ "(\w+)"',
                    "vk-cocoon/host_check.c": NAME, "vk-cocoon/qemu_check.c": NAME},
}
Rows = Iterator[list[str]]


@functools.cache
def sources(folder: str) -> dict[str, str]:
    return {str(path.relative_to(ROOT)): path.read_text() for path in sorted((ROOT / folder).rglob("*.[ch]")) if "programs" not in path.parts}


def code(*folders: str) -> str:
    return re.sub(r"/\*.*?\*/", "", "".join(text for folder in folders for text in sources(folder).values()), flags=re.S)


def joined(literals: str) -> str:
    return "".join(re.findall(r'"([^"]*)"', literals))


def require(kind: str, names: set[str], described: set[str]) -> None:
    if missing := sorted(names - described):
        sys.exit(f"{kind} {', '.join(missing)} lacks a description: {FORMS[kind]}. Then run hack/generate-docs.")


def comments(kind: str, *folders: str) -> Rows:
    """For each name that a comment describes: the name, the items in parentheses, and the text."""
    everything = code(*folders, "libcocoon-common")
    for name, text in (item for folder in folders for item in sources(folder).items()):
        for comment in re.findall(rf"/\* {kind} ([A-Z].*?)\*/", text, re.S):
            if found := re.fullmatch(r"([\w, ]+) \((.*?)\): (.*)", " ".join(re.sub(r"\n *\*", " ", comment).split())):
                for item in found[1].split(", "):
                    if f'"{item}"' not in everything:
                        sys.exit(f"{name} describes {item}, which the source no longer has")
                    yield [item, *found[2].split(", ", 1), prose(found[3])]


def events(daemon: str) -> Rows:
    folders = [daemon, "libcocoon-common/kube"] if daemon == "cocoon-operator" else [daemon]
    rows, text = list(comments("Event", *folders)), code(*folders)
    calls = "".join(statement for statement in re.split(r"[;{}]", text) if re.search(EVENT_CALLS[daemon], statement))
    require("Event", {*re.findall(NAME, calls), *re.findall(r'#define (?:[A-Z]+_)?EVENT_\w+\s+"([A-Z]\w+)"', text)}, {row[0] for row in rows})
    return iter(rows)


def conditions(group: str) -> Rows:
    rows = list(comments("Condition", "cocoon-operator"))
    types = re.findall(r'(?:#define (?:CC_SET|OP)_CONDITION_\w+\s+|\bput\(to, )"(\w+)"', code("cocoon-operator", "libcocoon-common"))
    require("Condition", set(types), {row[0] for row in rows})
    return ([row[0], *row[2:]] for row in rows if row[1] == group)


def reasons(group: str) -> Rows:
    rows = list(comments("Reason", *FOLDERS))
    for name, pattern in REASONS_OF_GROUPS.get(group, {}).items():
        found = re.findall(pattern, sources(name.partition("/")[0])[name])
        require("Reason", set(found), {row[0] for row in rows if row[1] == group})
    macros = re.findall(r'#define (?:\w*REASON_\w+|CC_(?:POOL|CLAIM)_\w+)\s+"([A-Z]\w+)"', code("cocoon-operator", "libcocoon-common/api"))
    literals = re.findall(NAME, "".join(sources("cocoon-operator")[f"cocoon-operator/{name}.c"] for name in (
        "plan/waiting", "cocoonset/memory/seed", "cocoonset/requests/restore", "snapshot/capture", "snapshot/local_capture")))
    of_pods = {"ContainersReady", "PodScheduled", "ProviderFailed"}  # the operator only reads these
    require("Reason", {*macros, *literals} - of_pods, {row[0] for row in rows})
    return ([row[0], *row[2:]] for row in rows if row[1] == group)


def metrics(folder: str) -> Rows:
    rows = {}
    for text in (text for part in FOLDERS for text in sources(part).values()):
        for found in re.finditer(METRIC, text):
            name = f"cocoon_vk_{found[4]}" if found[3] else found[4]
            kind = "counter" if name.endswith("_total") else (found[1] or found[2] or found[3]).lower()
            labels = re.findall(rf"\b{found[6]}\[\] =\s*\{{(.*?)\}}", text[:found.start()], re.S)[-1:]
            rows[name] = [name, kind, ", ".join(re.findall(r'"\w+"', "".join(labels))).replace('"', "`"), prose(joined(found[5]))]
    for name in re.findall(r'cc_metrics_add_build\([^"();]*"(\w+)"', code(*FOLDERS)):
        rows[name] = [name, "gauge", "`version`, `revision`", "1, with the version and commit that run."]
    require("Metric", set(re.findall(r'"((?:cocoon_vk|cocoon_operator|workqueue|controller_runtime)_\w+)"', code(*FOLDERS))), set(rows))
    owners = {"cocoon_vk": "vk-cocoon", "cocoon_operator": "cocoon-operator", "leader_election": "cocoon-operator"}
    return (row for name, row in rows.items() if owners.get("_".join(name.split("_")[:2]), "both") == folder)


def variables(daemon: str) -> Rows:
    rows = list(comments("Variable", daemon))
    removed = sources(daemon).get(f"{daemon}/removed_options.c", "")
    names = re.findall(r'"((?:VK|SNAPSHOT)_[A-Z_]+)"', code(daemon)) + re.findall(r'"(COCOON_\w+)"', sources(daemon)[f"{daemon}/options.c"])
    require("Variable", {name for name in names if f'"{name}"' not in removed}, {row[0] for row in rows})
    return ([row[0], ", ".join(row[1:-1]), row[-1]] for row in rows)


def flags(daemon: str) -> Rows:
    text = sources(daemon)[f"{daemon}/options.c"]
    usage = re.sub(r"\\n {8,}", " ", joined(text.partition("op_options_usage(void)")[2].partition("\n}")[0])).replace("\\n", "\n")
    rows = re.findall(r"^  (--[a-z-]+)\S*(?: \S+)?  +(.*?)(?: \(([A-Z_]{4,})?(?:, )?(?:default (.*))?\))?$", usage, re.M)
    require("Flag", {f"--{name}" for name in re.findall(r'^    \{"([a-z-]+)",', text, re.M)}, {row[0] for row in rows})
    return ([flag, variable and f"`{variable}`", prose(default), prose(meaning)] for flag, meaning, variable, default in rows)


def keys(writer: str) -> Rows:
    text = (ROOT / "libcocoon-common/meta/writers.txt").read_text()
    rows = re.findall(rf"^((?:#: .*\n)*)(\w+) +(label|annotation) +(\S*cocoonstack\.io/\S+) +{writer}$", text, re.M)
    require("Key", {key for comment, _, place, key in rows if not comment and (place, writer) != ("label", "user")}, set())
    return ([key, f"{kind} {place}", prose(comment.replace("#: ", ""))] for comment, kind, place, key in rows if comment)


FOLDERS = ("libcocoon-common", "cocoon-operator", "vk-cocoon")
KINDS = {"events": events, "conditions": conditions, "reasons": reasons, "metrics": metrics, "variables": variables,
         "flags": flags, "keys": keys}


def generate(page: str) -> str:
    """The page with new rows below the head of each of its tables."""
    def fill(found: re.Match[str]) -> str:
        rows = [f"| `{name}` | {' | '.join(cells)} |" for name, *cells in sorted(KINDS[found[1]](found[2]))]
        return "\n".join([*found[0].splitlines()[:4], *rows, "", "<!-- end -->"])

    return re.sub(TABLE, fill, (ROOT / page).read_text())
