#include "args/usage.h"

#include "args/details.h"
#include "base/attributes.h"

#define ONLY KC_ONLY
#define PROGRAMS (ONLY(KC_EXEC) | ONLY(KC_SHELL))
#define WAKING_SESSIONS (PROGRAMS | ONLY(KC_CP) | ONLY(KC_PORT_FORWARD))
#define SCRIPTS (ONLY(KC_BUILD) | ONLY(KC_DIFF) | ONLY(KC_EXPORT))
#define CHANGES                                                                                                        \
    (ONLY(KC_SUSPEND) | ONLY(KC_WAKE) | ONLY(KC_MIGRATE) | ONLY(KC_HIBERNATE) | ONLY(KC_SNAPSHOT) | ONLY(KC_RESTORE) | \
     ONLY(KC_FORK) | ONLY(KC_CREATE))

static const char OVERVIEW[] =
    "usage: kubectl cocoon COMMAND [flags]\n"
    "\n"
    "Commands:\n"
    "  create [NAME] --image IMAGE | --pool POOL | --snapshot SNAPSHOT\n"
    "                     start a sandbox\n"
    "  exec SANDBOX COMMAND...\n"
    "                     run a command in it\n"
    "  shell SANDBOX      open a shell in it\n"
    "  cp SOURCE DESTINATION\n"
    "                     copy files to or from SANDBOX:PATH\n"
    "  port-forward SANDBOX [LOCAL-PORT:]PORT...\n"
    "                     reach its ports from this machine\n"
    "  logs SANDBOX       print the output of its program\n"
    "  delete SANDBOX...  delete sandboxes, or snapshot/NAME\n"
    "  list               show each sandbox's creator, state, size, last use, expiry and source\n"
    "  build -t NAME DIRECTORY\n"
    "                     build a Dockerfile into a snapshot, for create --snapshot NAME\n"
    "  diff SANDBOX       list the paths that differ from its image\n"
    "  export SANDBOX FILE\n"
    "                     write its files as an image archive\n"
    "  status [SET...]    show CocoonSets with their VMs, and what each one waits for\n"
    "  suspend SET...     hibernate all VMs of a set\n"
    "  wake SET...        resume them\n"
    "  migrate SET NODE   move the main agent to a node, with its memory\n"
    "  hibernate POD...   hibernate single pods; with --wake, resume them\n"
    "  snapshot SET|pod/POD [NAME]\n"
    "                     save the guests as a CocoonSnapshot; they keep running\n"
    "  restore SET SNAPSHOT\n"
    "                     roll a set back; its present state is kept as a snapshot\n"
    "  reboot SET         boot the main agent from its own disk, with a new size; its files stay\n"
    "  fork SNAPSHOT|SET NEWSET...\n"
    "                     create sets that start from a snapshot, or as copies of a running set\n"
    "  claim POOL [-- COMMAND...]\n"
    "                     take a guest from a pool; with a command, run it and delete the guest\n"
    "  credential NAME --domain DOMAIN[/PATH] | --git URL\n"
    "                     store a key from standard input, which hosts add to guests' HTTPS requests\n"
    "  snapshots [SET]    list the snapshots and builds, or a set's snapshots and its tags in the registry\n"
    "  image load SOURCE [NAME[:TAG]]\n"
    "                     copy an archive, a local image or a directory of files to the registry\n"
    "  image unused       list the prepared images that no guest or snapshot needs\n"
    "  doctor             check the installation, and name the remedy for each failure\n"
    "  version, help [COMMAND]\n"
    "Names may have a type: cocoonset/demo, cs/demo, pod/demo-1, csnap/before, node/host-1-cocoon.\n"
    "A SANDBOX is a set or a claim, by the name that `list` prints. That name also works as SET.\n";

static const struct topic {
    const char *syntax, *description, *examples;
} topics[KC_HELP + 1] = {
    [KC_CREATE] = {"create [NAME] --image IMAGE | --pool POOL | --snapshot SNAPSHOT",
                   "Starts a sandbox, and waits until it is Ready. Without a name, it gets a random one.\n",
                   "  kubectl cocoon create dev --image python:3.12 --cpu 2 --memory 4Gi --idle 30m\n"
                   "  kubectl cocoon create --pool python --label run=exp-1 --ttl 2h -o name\n"
                   "  kubectl cocoon create trial --snapshot env --domain pypi.org\n"},
    [KC_EXEC] = {"exec SANDBOX COMMAND...",
                 "Runs a command in the sandbox, and exits with its code. It wakes a suspended sandbox.\n",
                 "  kubectl cocoon exec dev ls -l\n"
                 "  kubectl cocoon exec -it -w /src -e MODE=test dev python3\n"},
    [KC_SHELL] =
        {"shell SANDBOX",
         "Opens bash in the sandbox, or else sh, with a terminal if standard input is one. It wakes a suspended "
         "sandbox. Exit codes and\nsignals are as for `exec`.\n",
         "  kubectl cocoon shell dev\n"},
    [KC_CP] = {"cp SANDBOX:PATH LOCAL-PATH | LOCAL-PATH SANDBOX:PATH",
               "Copies a file or a directory. It wakes a suspended sandbox.\n",
               "  kubectl cocoon cp ./project dev:/src\n"
               "  kubectl cocoon cp dev:/src/report.html .\n"},
    [KC_PORT_FORWARD] = {"port-forward SANDBOX [LOCAL-PORT:]PORT...",
                         "Forwards ports of this machine to the sandbox until Ctrl-C. It wakes a suspended sandbox. "
                         ":PORT picks a free local port.\n",
                         "  kubectl cocoon port-forward dev 8000 9000:80\n"},
    [KC_LOGS] = {"logs SANDBOX", "Prints the output of the sandbox's program. It does not wake a suspended sandbox.\n",
                 "  kubectl cocoon logs dev --follow --tail 20\n"},
    [KC_DELETE] = {"delete [snapshot] NAME... | [snapshots] -l LABELS | [snapshots] --all",
                   "Deletes sandboxes, or snapshots and builds. It waits until they are gone, and says whether each "
                   "sandbox was saved. Alias: rm.\n",
                   "  kubectl cocoon delete dev trial\n"
                   "  kubectl cocoon delete -l run=exp-1\n"
                   "  kubectl cocoon delete snapshot before env\n"},
    [KC_BUILD] =
        {"build -t NAME DIRECTORY",
         "Runs the steps of the directory's Dockerfile in a guest, and saves it as a snapshot that `create`, "
         "`fork` and `restore` take by\nthat name. It needs the Python package, and `build --help` lists all its "
         "flags.\n",
         "  kubectl cocoon build -t env .\n"},
    [KC_DIFF] =
        {"diff SANDBOX [PATH]",
         "Lists the paths that were added, changed or deleted in the sandbox since its image. It needs the Python "
         "package, and\n`diff --help` lists all its flags.\n",
         "  kubectl cocoon diff dev /src\n"},
    [KC_EXPORT] =
        {"export SANDBOX FILE",
         "Writes the sandbox's files as an image archive. It needs the Python package, and `export --help` lists "
         "all its flags.\n",
         "  kubectl cocoon export dev image.tar\n"},
    [KC_STATUS] = {"status [SET...]",
                   "Shows CocoonSets with their VMs. The last column says what each one waits for. Alias: get.\n",
                   "  kubectl cocoon status demo -o wide\n"
                   "  kubectl cocoon status -A --watch\n"},
    [KC_LIST] = {"list",
                 "Shows one row for each sandbox: each CocoonClaim, and each CocoonSet that no claim or pool owns. "
                 "Alias: ls.\n"
                 "CREATED-BY is what the client has reported. LAST-USE is the last exec, attach or port-forward, and "
                 "lags by up to a minute.\n",
                 "  kubectl cocoon list -A\n"
                 "  kubectl cocoon list -l team=a -o name\n"},
    [KC_SUSPEND] = {"suspend SET... | -l LABELS | --all",
                    "Hibernates all VMs of each set into the registry, with their memory. Alias: pause.\n",
                    "  kubectl cocoon suspend demo\n"},
    [KC_WAKE] = {"wake SET... | -l LABELS | --all",
                 "Resumes the VMs of each set where they stopped, also after a suspend for idleness. Alias: resume.\n",
                 "  kubectl cocoon wake demo --timeout 2m\n"},
    [KC_MIGRATE] = {"migrate SET NODE",
                    "Moves the main agent to a virtual Node, with its memory, and pins it there. A hibernated one "
                    "moves when it is woken.\n",
                    "  kubectl cocoon migrate demo host-2-cocoon\n"},
    [KC_HIBERNATE] = {"hibernate POD...",
                      "Hibernates single pods until --wake, and leaves the other pods of their set running. For a "
                      "whole set, use suspend.\n",
                      "  kubectl cocoon hibernate demo-1\n"
                      "  kubectl cocoon hibernate demo-1 --wake\n"},
    [KC_SNAPSHOT] = {"snapshot SET|pod/POD [NAME]",
                     "Saves the guests as a CocoonSnapshot; they keep running. The default name is that of the source "
                     "with the time.\n",
                     "  kubectl cocoon snapshot demo before-upgrade --ttl 7d\n"},
    [KC_RESTORE] = {"restore SET SNAPSHOT",
                    "Rolls the set back to a CocoonSnapshot or a build. Its present state is kept as a new snapshot.\n"
                    "`latest` is the state that was saved when a set of that name was deleted. If the set does not "
                    "exist, it\nis created again.\n",
                    "  kubectl cocoon restore demo before-upgrade\n"
                    "  kubectl cocoon restore demo latest\n"},
    [KC_REBOOT] = {"reboot SET",
                   "Boots the main agent from its own disk, with the sizes that you give, and waits until it runs. Its "
                   "files stay, and its\n"
                   "memory is lost. It also wakes a suspended set. A guest that cannot sync its files boots as after a "
                   "power cut.\n",
                   "  kubectl cocoon reboot demo\n"
                   "  kubectl cocoon reboot demo --memory 8Gi --cpu 4 --storage 40Gi\n"},
    [KC_FORK] =
        {"fork SNAPSHOT|SET NEWSET... | SNAPSHOT|SET [PREFIX] --count N",
         "Creates sets that start with the memory and disk of a CocoonSnapshot. Given a set, it takes one snapshot for "
         "all forks,\n"
         "waits until they run, and deletes it. If a snapshot and a set share a name, write cs/NAME for the set.\n"
         "SET:latest is the state that was saved when that set was deleted.\n",
         "  kubectl cocoon fork before-upgrade trial\n"
         "  kubectl cocoon fork demo worker --count 8\n"},
    [KC_CLAIM] = {"claim POOL [-- COMMAND...]",
                  "Takes a guest from a CocoonPool, and waits until it is Ready. With a command, it runs that, deletes "
                  "the guest and exits\n"
                  "with the command's code. Without one, the guest stays until `kubectl cocoon delete NAME`.\n",
                  "  kubectl cocoon claim python -it -- bash\n"
                  "  kubectl cocoon claim python --secret api-keys --env MODE=test -o name\n"},
    [KC_CREDENTIAL] =
        {"credential NAME --domain DOMAIN[/PATH]... | --git URL...",
         "Stores the key on standard input in a Secret, which an entry of spec.egress.domains can name "
         "as its credential.\n"
         "To rotate the key, repeat the command with all its flags.\n",
         "  kubectl cocoon credential model --domain api.example.com --bearer\n"
         "  kubectl cocoon credential git --git https://git.example.com/team/app --username bot < token.txt\n"},
    [KC_SNAPSHOTS] = {"snapshots [SET]",
                      "Lists the namespace's CocoonSnapshots, with the names of builds. Given a set, it lists that "
                      "set's tags in the registry, and its\nCocoonSnapshots.\n",
                      "  kubectl cocoon snapshots\n"
                      "  kubectl cocoon snapshots demo --registry registry.example/cocoon\n"},
    [KC_IMAGE_LOAD] = {"image load SOURCE [NAME[:TAG]] | unused",
                       "load copies an archive, an OCI layout, or an image of the local Docker or Podman to the "
                       "registry, for one namespace. It needs skopeo.\n"
                       "Any other directory is loaded as a data set: an image that holds its files.\n"
                       "unused lists the prepared images that no guest or snapshot needs, and deletes nothing.\n",
                       "  kubectl cocoon image load app:dev\n"
                       "  kubectl cocoon image load ./saved.tar app:dev --shared\n"},
    [KC_DOCTOR] = {"doctor", "Checks the installation, and names the remedy for each warning and failure.\n",
                   "  kubectl cocoon doctor --skip=registry\n"
                   "  kubectl cocoon doctor --sandbox python:3.12\n"},
    [KC_VERSION] = {"version", "Prints the version of this plugin.\n", "  kubectl cocoon version -o json\n"},
};

static const struct {
    unsigned commands;
    const char *text;
} flags[] = {
    {~ONLY(KC_VERSION), "  -n, --namespace NAME     default: that of the context; for doctor, cocoon-system\n"},
    {ONLY(KC_STATUS) | ONLY(KC_LIST), "  -A, --all-namespaces     status, list: all namespaces\n"},
    {ONLY(KC_STATUS) | ONLY(KC_LIST) | ONLY(KC_SUSPEND) | ONLY(KC_WAKE) | ONLY(KC_DELETE),
     "  -l, --selector LABELS    status, list, suspend, wake, delete: select by label\n"},
    {ONLY(KC_SUSPEND) | ONLY(KC_WAKE), "      --all                suspend, wake: all sets of the namespace\n"},
    {ONLY(KC_DELETE), "      --all                delete: all sandboxes of the namespace, or all its snapshots\n"},
    {~(ONLY(KC_IMAGE_LOAD) | WAKING_SESSIONS | ONLY(KC_LOGS) | SCRIPTS),
     "  -o, --output FORMAT      json, yaml, name or wide\n"},
    {ONLY(KC_STATUS) | ONLY(KC_LIST) | ONLY(KC_SNAPSHOTS), "      --no-headers         omit the header of a table\n"},
    {ONLY(KC_STATUS),
     "  -w, --watch              status: keep printing sets as they change; elsewhere the same as --wait\n"},
    {CHANGES | ONLY(KC_DELETE),
     "      --wait=false         return when the request is stored, and not when it has taken effect\n"},
    {ONLY(KC_DOCTOR), "      --wait               doctor: repeat the checks of the cluster until they pass\n"},
    {CHANGES | ONLY(KC_REBOOT) | ONLY(KC_CLAIM) | ONLY(KC_DOCTOR) | ONLY(KC_DELETE) | WAKING_SESSIONS,
     "      --timeout DURATION   limit of the wait, such as 90s or 1m30s; 0 is one week. The default is 10m,\n"
     "                           not counting the time in which a node downloads an image or a snapshot\n"},
    {CHANGES | ONLY(KC_CLAIM) | ONLY(KC_CREDENTIAL),
     "      --dry-run[=server]   let the API server validate the change without storing it\n"
     "      --field-manager NAME owner of the fields that are written (default cocoon-plugin)\n"},
    {ONLY(KC_DELETE), "      --dry-run            delete: only print what would be deleted\n"},
    {ONLY(KC_CREATE),
     "      --image IMAGE        create: boot this container image\n"
     "      --pool POOL          create: take a guest from this CocoonPool\n"
     "      --snapshot SNAPSHOT  create: start a copy of this CocoonSnapshot or build\n"
     "      --mount PATH=IMAGE   create: show the files of this image at the path, read-only; needs --image; up to 16 "
     "times\n"
     "      --ttl DURATION       create: delete the sandbox after this time, such as 8h (default: never)\n"
     "      --idle DURATION      create: suspend it when it has been idle for this time; not with --pool\n"
     "      --domain DOMAIN      create: let the guest reach only the domains that you name; may be repeated.\n"
     "                           `*.DOMAIN` allows subdomains, and DOMAIN:PORT a port other than 443\n"
     "      --no-egress          create: let the guest reach no domain\n"},
    {ONLY(KC_CREATE) | ONLY(KC_FORK),
     "      --label KEY=VALUE    create, fork: label the sandbox for -l, but not its pod; may be repeated\n"
     "      --accept-missing-policies\n"
     "                           create, fork: start a copy although a NetworkPolicy selects only its source\n"},
    {PROGRAMS, "  -e, --env KEY=VALUE      exec, shell: set a variable, or with KEY alone copy it from your shell; may "
               "be repeated\n"
               "  -w, --workdir DIRECTORY  exec, shell: start in this directory\n"
               "  -u, --user USER          exec, shell: run as this user, or as USER:GROUP, by name or number\n"},
    {ONLY(KC_EXEC), "  -i, --stdin              exec: pass on standard input\n"
                    "  -t, --tty                exec: use a terminal, if standard input is one\n"},
    {ONLY(KC_CP), "      --limit SIZE         cp: the most that a download may write, such as 20Gi (default 4Gi)\n"},
    {ONLY(KC_PORT_FORWARD),
     "      --address ADDRESSES  port-forward: the local addresses to listen on (default localhost)\n"},
    {ONLY(KC_LOGS),
     "  -f, --follow             logs: keep printing new output\n"
     "      --tail N             logs: only the last N lines\n"
     "      --since DURATION     logs: only newer lines; refused except for Cloud Hypervisor's own log\n"},
    {ONLY(KC_HIBERNATE), "      --wake               hibernate: resume the pods\n"},
    {ONLY(KC_SNAPSHOT), "      --ttl DURATION       snapshot: delete it this long after it is finished, such as 24h or "
                        "7d (default: never)\n"},
    {ONLY(KC_CREATE) | ONLY(KC_REBOOT),
     "      --cpu QUANTITY       create, reboot: the guest's CPUs, such as 4\n"
     "      --memory QUANTITY    create, reboot: its memory, such as 8Gi or 8GB\n"
     "      --storage QUANTITY   create, reboot: the size of its disk, which cannot shrink\n"},
    {ONLY(KC_FORK),
     "      --count N            fork: create N sets, named PREFIX-1 to PREFIX-N, or at random without a prefix\n"
     "      --node NODE          fork: pin the main agent of each new set to this node\n"},
    {ONLY(KC_CREATE) | ONLY(KC_CLAIM) | ONLY(KC_FORK),
     "  -e, --env KEY=VALUE, --secret NAME, --configmap NAME, --pod-label KEY=VALUE\n"
     "                           create, claim, fork: the guest's variables, and its pod's labels; each may be "
     "repeated\n"},
    {ONLY(KC_CLAIM), "  -i, --stdin, -t, --tty   claim: as in kubectl exec\n"},
    {ONLY(KC_CLAIM),
     "      --credential DOMAIN=SECRET\n"
     "                           claim: use this Secret for a domain that has a credential; may be repeated\n"},
    {ONLY(KC_CREATE) | ONLY(KC_FORK),
     "      --credential DOMAIN=SECRET\n"
     "                           create, fork: let the host add this Secret's key to requests for the "
     "domain; may be repeated\n"},
    {ONLY(KC_CREDENTIAL),
     "      --domain DOMAIN      credential: an exact name that may receive the key; may be repeated.\n"
     "                           DOMAIN/PATH allows only that path, and DOMAIN/PATH/* those below it\n"
     "      --git URL            credential: allow fetch and push, but not LFS, for this repository; may be repeated\n"
     "      --header NAME        credential: the header that carries it (default Authorization)\n"
     "      --bearer             credential: send `Bearer KEY` instead of the key alone\n"
     "      --username NAME      credential: use basic authentication, with the key as the password\n"},
    {ONLY(KC_IMAGE_LOAD), "      --shared             image load: give the image to all namespaces\n"},
    {ONLY(KC_SNAPSHOTS) | ONLY(KC_IMAGE_LOAD) | ONLY(KC_DOCTOR),
     "      --registry BASE      snapshots, image, doctor: [http://]host[:port][/path] (default: OCI_REGISTRY)\n"},
    {ONLY(KC_DOCTOR),
     "      --skip CHECKS        doctor: omit any of crds,operator,nodes,cli,kubelet,registry,network,drain\n"
     "      --direct-kubelet     doctor: connect to the kubelet ports from here, not through the API server\n"
     "      --keys NAMESPACE     doctor: also name the snapshots that are not encrypted, or need an old or missing "
     "key\n"
     "      --sandbox IMAGE      doctor: also boot, hibernate and resume a guest in the namespace cocoon-test\n"
     "      --node-pool NAME     doctor: the node pool of that guest\n"
     "      --upgrade FILE       doctor: only check an upgrade to this output of `helm template`\n"},
};

static const char CLOSING[] =
    "As in kubectl:\n"
    "  --kubeconfig, --context, --as, --as-group, --as-uid, --request-timeout, -s/--server, --token,\n"
    "  --certificate-authority, --client-certificate, --client-key, --tls-server-name,\n"
    "  --insecure-skip-tls-verify, -v (from 6 on, requests are logged)\n"
    "\n"
    "Exit status: 0 success, 1 error or failed check, 2 wrong usage, 3 the wait timed out or no such SOURCE.\n"
    "claim with a command, exec and shell exit with the status of the command that they ran.\n";

void kc_usage_print(enum kc_command topic, FILE *out) {
    const struct topic *own = topics[topic].syntax ? &topics[topic] : NULL;
    const char *details = kc_help_details(own ? topic : KC_HELP);

    if (own)
        fprintf(out, "usage: kubectl cocoon %s\n\n%s\nExamples:\n%s", own->syntax, own->description, own->examples);
    else
        fputs(OVERVIEW, out);
    fputs("\nFlags:\n", out);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags); i++)
        if (!own || (flags[i].commands & ONLY(topic)))
            fputs(flags[i].text, out);
    fprintf(out, "\n%s",
            own ? "`kubectl cocoon help` lists the flags of kubectl that also apply, and the exit statuses.\n"
                : CLOSING);
    if (details)
        fprintf(out, "\nDetails:\n%s", details);
}
