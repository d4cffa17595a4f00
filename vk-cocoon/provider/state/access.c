#include "provider/state/access.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/vm_name.h"
#include "meta/vm_name_hash.h"
#include "network/ip_address.h"
#include "provider/state/binding.h"
#include "provider/state/pods.h"
#include "runtime/cli_phrases.h"
#include "runtime/image_name.h"
#include "runtime/snapshot_names.h"

#define HEX_DIGITS "0123456789abcdef"
#define ID_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
#define HASH_DIGITS_MIN 6
#define ID_PREFIX_MIN 3
#define ABBREVIATION_DIGITS 12

/* --- names -------------------------------------------------------------------------------------------------------- */

static bool consists_of(const char *text, const char *characters, size_t least) {
    return strlen(text) >= least && strspn(text, characters) == strlen(text);
}

bool vk_name_is_hashed(const char *name) {
    if (cc_vm_name_is_shortened(name))
        return true;
    return cc_text_starts_with(name, VK_VM_PREFIX) && consists_of(strrchr(name, '-') + 1, HEX_DIGITS, HASH_DIGITS_MIN);
}

bool vk_name_is_pulled(const char *name) {
    return cc_text_starts_with(name, VK_PULLED_PREFIX) &&
           consists_of(name + strlen(VK_PULLED_PREFIX), HEX_DIGITS, VK_PULLED_DIGITS);
}

bool vk_name_is_abbreviated(const char *name) {
    const char *dash = strrchr(name, '-');

    return strlen(name) == CC_VM_NAME_MAX && dash && strlen(dash + 1) == ABBREVIATION_DIGITS &&
           consists_of(dash + 1, HEX_DIGITS, ABBREVIATION_DIGITS);
}

/* Older releases of cocoon made hexadecimal ids. */
bool vk_name_may_be_id(const char *name) {
    return consists_of(name, ID_DIGITS, ID_PREFIX_MIN) || consists_of(name, HEX_DIGITS, ID_PREFIX_MIN);
}

const char *vk_name_of_snapshot(const char *snapshot, struct cc_arena *arena) {
    const char *whole = vk_snapshot_name_from_cli(snapshot, arena);
    const char *start = whole + (cc_text_starts_with(whole, CC_FORK_PREFIX) ? strlen(CC_FORK_PREFIX) : 0);
    char *name = cc_arena_strndup(arena, start, strcspn(start, ":"));

    if (cc_text_ends_with(name, CC_IMPORT_SUFFIX))
        name[strlen(name) - strlen(CC_IMPORT_SUFFIX)] = '\0';
    else if (cc_text_ends_with(name, CC_CAPTURE_SUFFIX))
        name[strlen(name) - strlen(CC_CAPTURE_SUFFIX)] = '\0';
    return name;
}

/* It may stand for another pod's VM or snapshot, or for the repository of prepared images. */
static bool is_reserved(const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return vk_name_is_hashed(vk_name_of_snapshot(name, &arena)) || vk_name_may_be_id(name) || strpbrk(name, ":/") ||
           cc_text_starts_with(name, CC_FORK_PREFIX) || vk_snapshot_name_from_cli(name, &arena) != name ||
           vk_image_is_reserved(name);
}

/* --- the administrator's lists ------------------------------------------------------------------------------------ */

typedef bool (*covers_fn)(const char *value, const char *wanted);

/* namespace NULL: only the items that name a namespace count, whichever it is. */
static bool is_listed(const char *list, const char *namespace, covers_fn covers, const char *wanted) {
    char *items cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(list, ""));
    char *rest = NULL;

    for (char *item = strtok_r(items, ", ", &rest); item; item = strtok_r(NULL, ", ", &rest)) {
        char *equals = strchr(item, '=');

        if (equals)
            *equals = '\0';
        bool applies = namespace ? !equals || cc_text_equal(item, namespace) : equals != NULL;

        if (applies && covers(equals ? equals + 1 : item, wanted))
            return true;
    }
    return false;
}

static bool covers_name(const char *pattern, const char *name) {
    if (!cc_text_ends_with(pattern, "*"))
        return cc_text_equal(pattern, name);
    return strncmp(pattern, name, strlen(pattern) - 1) == 0 && !is_reserved(name);
}

/* "*" would turn every template into a guest of one namespace. */
static bool singles_out_name(const char *pattern, const char *name) {
    return !cc_text_equal(pattern, "*") && covers_name(pattern, name);
}

static bool is_at_or_below(const char *top, const char *path) {
    size_t length = strlen(top) - cc_text_ends_with(top, "/");

    return strncmp(top, path, length) == 0 && (path[length] == '\0' || path[length] == '/');
}

static bool covers_directory(const char *top, const char *directory) {
    return top[0] == '/' && is_at_or_below(top, directory);
}

/* A server resolves "..", also when it is percent-encoded. */
static bool covers_url(const char *top, const char *url) {
    return cc_text_equal(top, "*") || (cc_text_contains(top, "://") && is_at_or_below(top, url) &&
                                       !cc_text_contains(url, "..") && !cc_text_contains_fold(url, "%2e"));
}

bool vk_name_is_of_guest(const struct vk_grants *grants, const char *vm_name) {
    return cc_text_starts_with(vm_name, VK_VM_PREFIX) || is_listed(grants->vm_names, NULL, singles_out_name, vm_name);
}

bool vk_access_grants_name(const struct vk_grants *grants, const char *namespace, const char *name) {
    return is_listed(grants->vm_names, namespace, covers_name, name);
}

bool vk_access_grants_directory(const struct vk_grants *grants, const char *namespace, const char *directory) {
    return is_listed(grants->directories, namespace, covers_directory, directory);
}

int vk_access_check_image(const struct vk_grants *grants, const char *namespace, const char *image,
                          struct cc_err *err) {
    if (!cc_text_contains(image, "://") || is_listed(grants->image_urls, namespace, covers_url, image))
        return 0;
    return cc_err_set(err, CC_DENIED,
                      "image %.200s is a URL that is not allowed for namespace %s; an administrator can list it in "
                      "VK_ALLOWED_IMAGE_URLS",
                      image, namespace);
}

int vk_access_check_macos_image(const struct vk_grants *grants, const char *namespace, const char *image,
                                struct cc_err *err) {
    bool is_reference = strchr(image, '/') && !cc_text_contains(image, "://");
    char *url cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", is_reference ? "oci://" : "", image);

    return vk_access_check_image(grants, namespace, url, err);
}

bool vk_access_grants_network(const struct vk_grants *grants, const char *namespace, const char *network) {
    const char *usual = cc_text_equal(grants->default_network, "auto") ? VK_DHCP_NETWORK : grants->default_network;

    return cc_text_is_empty(network) || cc_text_equal(network, usual) ||
           is_listed(grants->networks, namespace, cc_text_equal, network);
}

bool vk_access_grants_address(const struct vk_grants *grants, const char *namespace, const char *ip) {
    static const char special[] =
        "0.0.0.0/8, 127.0.0.0/8, ::/96, "          /* this host */
        "169.254.0.0/16, fe80::/10, "              /* link-local */
        "224.0.0.0/4, 255.255.255.255, ff00::/8, " /* many hosts, this one among them */
        "64:ff9b::/96, "                           /* NAT64: any IPv4 address in another form */
        "fd00:ec2::/32, fd20:ce::254, 100.100.100.200, 168.63.129.16, 192.0.0.192"; /* cloud metadata */

    return !is_listed(special, namespace, vk_ip_is_in, ip) && is_listed(grants->addresses, namespace, vk_ip_is_in, ip);
}

/* --- VMs ---------------------------------------------------------------------------------------------------------- */

static bool is_hashed_for(const char *namespace, const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return cc_text_equal(cc_vm_name_namespace(name, &arena), namespace);
}

static bool only_looks_hashed(const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *stem = vk_name_of_snapshot(name, &arena);

    return vk_name_is_hashed(stem) && !cc_vm_name_may_be_derived(stem) && !vk_name_is_pulled(stem) &&
           !vk_name_is_abbreviated(name);
}

/* Every status of this release that has a start time also records the binding, except a final one. */
static bool was_started_by_older_agent(const struct cc_pod *pod) {
    return cc_wall_is_set(pod->start_time) && !vk_binding_of(pod).is_recorded && !vk_pod_is_over(pod);
}

enum vk_access vk_access_to_own_name(const struct vk_grants *grants, const struct cc_pod *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_object_meta *meta = &pod->base.meta;
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME), *bound = vk_binding_of(pod).vm_name;
    bool is_older_form = cc_is_older_vm_name(meta->namespace, meta->name, name);

    if (cc_text_equal(cc_vm_name(meta->namespace, meta->name, &arena), name) || is_hashed_for(meta->namespace, name))
        return VK_ACCESS_ALLOWED;
    if ((bound && cc_text_equal(bound, name)) || vk_access_grants_name(grants, meta->namespace, name))
        return VK_ACCESS_ALLOWED;
    /* The name of such a pod may end in what looks like a hash, as that of a toolbox "facade" does. */
    if (is_older_form && was_started_by_older_agent(pod))
        return cc_vm_name_namespace(vk_name_of_snapshot(name, &arena), &arena) ? VK_ACCESS_DENIED : VK_ACCESS_ALLOWED;
    if ((is_reserved(name) && !(is_older_form && only_looks_hashed(name))) || strlen(name) > CC_VM_NAME_MAX)
        return VK_ACCESS_DENIED;
    return is_older_form || was_started_by_older_agent(pod) ? VK_ACCESS_UNLESS_CLAIMED : VK_ACCESS_DENIED;
}

enum vk_access vk_access_to_source(const struct vk_grants *grants, const struct cc_pod *pod, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *namespace = pod->base.meta.namespace;
    const char *main = cc_agent_vm_name(namespace, cc_owner_set(&pod->base.meta), 0, &arena);
    size_t prefix = strlen(VK_VM_PREFIX) + strlen(namespace) + 1, length = strlen(vm_name);

    if (cc_text_equal(main, vm_name) || is_hashed_for(namespace, vm_name))
        return VK_ACCESS_ALLOWED;
    if (vk_access_grants_name(grants, namespace, vm_name))
        return VK_ACCESS_ALLOWED;
    if (is_reserved(vm_name) || length <= prefix || length > CC_VM_NAME_MAX)
        return VK_ACCESS_DENIED;
    return cc_is_older_vm_name(namespace, vm_name + prefix, vm_name) ? VK_ACCESS_UNLESS_CLAIMED : VK_ACCESS_DENIED;
}
