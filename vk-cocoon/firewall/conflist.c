#include "firewall/conflist.h"

#include <glob.h>
#include <net/if.h>
#include <string.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "runtime/cli_phrases.h"

static json_t *read_conflist(const char *path) {
    struct cc_buf bytes cc_cleanup(cc_buf_done) = {0};
    json_t *conflist = NULL;

    cc_buf_init(&bytes, VK_CONFLIST_BYTES_MAX);
    if (cc_file_read(path, &bytes, NULL) != 0 ||
        cc_json_parse(bytes.data, bytes.len, bytes.limit, &conflist, NULL) != 0)
        return NULL;
    return conflist;
}

static const char *plugin_of(const json_t *conflist) {
    return cc_json_text(json_array_get(cc_json_member(conflist, "plugins"), 0), "type");
}

/* flannel delegates to the bridge plugin. */
static bool lacks_bridge(const json_t *conflist) {
    const char *plugin = plugin_of(conflist);

    return plugin && !cc_text_equal(plugin, "bridge") && !cc_text_equal(plugin, "flannel");
}

static void list_conflists(const char *directory, glob_t *ret) {
    char *pattern cc_cleanup(cc_free_p) = cc_xasprintf("%s/*.conflist", directory);

    glob(pattern, 0, NULL, ret);
}

/* name: "" = any; NULL = any that lacks a bridge. */
static json_t *find_conflist(const char *directory, const char *name) {
    json_t *found = NULL;
    glob_t files = {0};

    list_conflists(directory, &files);
    for (size_t i = 0; i < files.gl_pathc && !found; i++) {
        found = read_conflist(files.gl_pathv[i]);
        if (name ? *name && !cc_text_equal(cc_json_text(found, "name"), name) : !lacks_bridge(found))
            cc_json_decref_p(&found);
    }
    globfree(&files);
    return found;
}

static json_t *resolve(const char *directory, const char *network) {
    bool is_auto = cc_text_equal(network, "auto");
    json_t *conflist = find_conflist(directory, is_auto ? VK_DHCP_NETWORK : network);

    return !conflist && is_auto ? find_conflist(directory, "") : conflist;
}

int vk_conflist_check(const char *directory, const char *network, struct cc_err *err) {
    json_t *conflist cc_cleanup(cc_json_decref_p) = resolve(directory, network);

    if (!lacks_bridge(conflist))
        return 0;
    return cc_err_set(err, CC_UNSUPPORTED,
                      "network %s uses the CNI plugin %s; name a network of the plugin `bridge` in the set's `network` "
                      "or in node.defaultNetwork",
                      cc_text_or(cc_json_text(conflist, "name"), ""), plugin_of(conflist));
}

const char *vk_conflist_for_clone(const char *directory, const char *network, struct cc_arena *arena) {
    json_t *unfiltered cc_cleanup(cc_json_decref_p) = find_conflist(directory, NULL);
    json_t *conflist cc_cleanup(cc_json_decref_p) = unfiltered ? resolve(directory, network) : NULL;

    return unfiltered ? cc_arena_strdup(arena, cc_text_or(cc_json_text(conflist, "name"), network)) : "";
}

static void add_bridge(const json_t *conflist, struct vk_guest_bridges *bridges) {
    const json_t *plugin = json_array_get(cc_json_member(conflist, "plugins"), 0);
    const json_t *delegate = cc_json_member(plugin, "delegate");
    const char *name = cc_text_or(cc_json_text(delegate ? delegate : plugin, "bridge"), "cni0");
    size_t length = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.");

    if (!plugin || name[length] != '\0' || length >= IF_NAMESIZE)
        bridges->is_all = true;
    else if (!lacks_bridge(conflist))
        cc_strlist_add_unique(&bridges->names, &bridges->arena, cc_arena_strdup(&bridges->arena, name));
}

void vk_conflist_find_bridges(const char *directory, const struct cc_strlist *networks,
                              struct vk_guest_bridges *bridges) {
    glob_t files = {0};

    cc_arena_done(&bridges->arena);
    *bridges = (struct vk_guest_bridges){0};
    list_conflists(directory, &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        json_t *conflist cc_cleanup(cc_json_decref_p) = read_conflist(files.gl_pathv[i]);

        if (cc_text_equal(plugin_of(conflist), "bridge"))
            add_bridge(conflist, bridges);
    }
    globfree(&files);
    for (size_t i = 0; i < networks->count; i++) {
        json_t *conflist cc_cleanup(cc_json_decref_p) = resolve(directory, networks->items[i]);

        /* If the default network is there, the CLI reads this directory, and refuses a name that it lacks. */
        if (conflist || i == 0)
            add_bridge(conflist, bridges);
    }
}
