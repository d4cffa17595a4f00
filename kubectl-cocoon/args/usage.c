#include "args/usage.h"

#include "args/details.h"
#include "base/attributes.h"

#define ONLY(command) (1U << (command))
#define CHANGES                                                                                                        \
    (ONLY(KC_SUSPEND) | ONLY(KC_WAKE) | ONLY(KC_MIGRATE) | ONLY(KC_HIBERNATE) | ONLY(KC_SNAPSHOT) | ONLY(KC_RESTORE) | \
     ONLY(KC_FORK))

static const char OVERVIEW[] =
    "usage: kubectl cocoon COMMAND [flags]\n"
    "\n"
    "Commands:\n"
    "  status [SET...]    show CocoonSets with their VMs, and what each one waits for\n"
    "  list               show each sandbox's maker, state, size, last use and end\n"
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
    "  snapshots SET      list a set's tags in the registry, and its CocoonSnapshots\n"
    "  image load SOURCE [NAME[:TAG]]\n"
    "                     copy an archive, or an image of the local Docker or Podman, to the registry\n"
    "  image unused       list the prepared images that no guest or snapshot needs\n"
    "  doctor             check the installation, and name the remedy for each failure\n"
    "  version, help [COMMAND]\n"
    "Names may have a type: cocoonset/demo, cs/demo, pod/demo-1, csnap/before, node/host-1-cocoon.\n"
    "The name of a CocoonClaim works wherever that of a set does.\n";

static const struct topic {
    const char *syntax, *description, *examples;
} topics[KC_HELP + 1] = {
    [KC_STATUS] = {"status [SET...]",
                   "Shows CocoonSets with their VMs. The last column says what each one waits for. Alias: get.\n",
                   "  kubectl cocoon status demo -o wide\n"
                   "  kubectl cocoon status -A --watch\n"},
    [KC_LIST] = {"list",
                 "Shows one row for each sandbox: each CocoonClaim, and each CocoonSet that is no claim's or pool's. "
                 "Alias: ls.\n"
                 "CREATED-BY is what the client has reported. LAST-USE is the last exec, attach or port-forward, and "
                 "lags by up to a minute.\n",
                 "  kubectl cocoon list -A\n"
                 "  kubectl cocoon list -l team=a -o name | xargs kubectl delete\n"},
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
    [KC_RESTORE] =
        {"restore SET SNAPSHOT",
         "Rolls the set back to a CocoonSnapshot. Its present state is kept as another one.\n"
         "`latest` is what a deleted set of that name has left; if the set is still gone, it is created again.\n",
         "  kubectl cocoon restore demo before-upgrade\n"
         "  kubectl cocoon restore demo latest\n"},
    [KC_REBOOT] = {"reboot SET",
                   "Boots the main agent from its own disk, with any size that is given, and waits until it runs. Its "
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
         "SET:latest is what a deleted set has left.\n",
         "  kubectl cocoon fork before-upgrade trial\n"
         "  kubectl cocoon fork demo worker --count 8\n"},
    [KC_CLAIM] = {"claim POOL [-- COMMAND...]",
                  "Takes a guest from a CocoonPool, and waits until it is Ready. With a command, it runs that, deletes "
                  "the guest and exits\n"
                  "with the command's code. Without one, the guest stays until `kubectl delete cocoonclaim NAME`.\n",
                  "  kubectl cocoon claim python -it -- bash\n"
                  "  kubectl cocoon claim python --secret api-keys --env MODE=test -o name\n"},
    [KC_CREDENTIAL] =
        {"credential NAME --domain DOMAIN[/PATH]... | --git URL...",
         "Stores the key on standard input in a Secret, which an entry of spec.egress.domains can name "
         "as its credential.\n"
         "To rotate the key, repeat the command with all its flags.\n",
         "  kubectl cocoon credential model --domain api.example.com --bearer\n"
         "  kubectl cocoon credential git --git https://git.example.com/team/app --username bot < token.txt\n"},
    [KC_SNAPSHOTS] = {"snapshots SET", "Lists the set's tags in the registry, and its CocoonSnapshots.\n",
                      "  kubectl cocoon snapshots demo --registry registry.example/cocoon\n"},
    [KC_IMAGE_LOAD] = {"image load SOURCE [NAME[:TAG]] | unused",
                       "load copies an archive, an OCI layout, or an image of the local Docker or Podman to the "
                       "registry, for one namespace. It needs skopeo.\n"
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
    {ONLY(KC_STATUS) | ONLY(KC_LIST) | ONLY(KC_SUSPEND) | ONLY(KC_WAKE),
     "  -l, --selector LABELS    status, list, suspend, wake: select by label\n"},
    {ONLY(KC_SUSPEND) | ONLY(KC_WAKE), "      --all                suspend, wake: all sets of the namespace\n"},
    {~ONLY(KC_IMAGE_LOAD), "  -o, --output FORMAT      json, yaml, name or wide\n"},
    {ONLY(KC_STATUS) | ONLY(KC_LIST) | ONLY(KC_SNAPSHOTS), "      --no-headers         omit the header of a table\n"},
    {ONLY(KC_STATUS),
     "  -w, --watch              status: keep printing sets as they change; elsewhere the same as --wait\n"},
    {CHANGES, "      --wait=false         return when the request is stored, and not when it has taken effect\n"},
    {ONLY(KC_DOCTOR), "      --wait               doctor: repeat the checks of the cluster until they pass\n"},
    {CHANGES | ONLY(KC_REBOOT) | ONLY(KC_CLAIM) | ONLY(KC_DOCTOR),
     "      --timeout DURATION   limit of the wait, such as 90s or 1m30s (default 10m; 0 is one week)\n"},
    {CHANGES | ONLY(KC_CLAIM) | ONLY(KC_CREDENTIAL),
     "      --dry-run[=server]   let the API server validate the change without storing it\n"
     "      --field-manager NAME owner of the fields that are written (default cocoon-plugin)\n"},
    {ONLY(KC_HIBERNATE), "      --wake               hibernate: resume the pods\n"},
    {ONLY(KC_SNAPSHOT), "      --ttl DURATION       snapshot: delete it so long after it is finished, such as 24h or "
                        "7d (default: never)\n"},
    {ONLY(KC_REBOOT), "      --cpu QUANTITY       reboot: the guest's CPUs, such as 4\n"
                      "      --memory QUANTITY    reboot: its memory, such as 8Gi or 8GB\n"
                      "      --storage QUANTITY   reboot: the size of its disk, which cannot shrink\n"},
    {ONLY(KC_FORK),
     "      --count N            fork: create N sets, named PREFIX-1 to PREFIX-N, or at random without a prefix\n"
     "      --node NODE          fork: pin the main agent of each new set to this node\n"},
    {ONLY(KC_CLAIM) | ONLY(KC_FORK),
     "  -e, --env KEY=VALUE, --secret NAME, --configmap NAME, --pod-label KEY=VALUE\n"
     "                           claim, fork: the guest's variables and labels; each may be repeated\n"},
    {ONLY(KC_CLAIM), "  -i, --stdin, -t, --tty   claim: as in kubectl exec\n"},
    {ONLY(KC_CLAIM) | ONLY(KC_FORK),
     "      --credential DOMAIN=SECRET\n"
     "                           claim, fork: use this Secret for a domain that has a credential; may be repeated\n"},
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
     "      --keys NAMESPACE     doctor: also name the snapshots that are plain, or need an old or missing key\n"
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
    "After the command of a claim, it is that of the command.\n";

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
