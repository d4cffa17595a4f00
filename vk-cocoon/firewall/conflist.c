#include "firewall/conflist.h"

#include <glob.h>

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

/* name: "" = any; NULL = any that lacks a bridge. */
static json_t *find_conflist(const char *directory, const char *name) {
    char *pattern cc_cleanup(cc_free_p) = cc_xasprintf("%s/*.conflist", directory);
    json_t *found = NULL;
    glob_t files = {0};

    glob(pattern, 0, NULL, &files);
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
