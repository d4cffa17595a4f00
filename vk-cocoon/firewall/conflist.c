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

static json_t *find_conflist(const char *directory, const char *name) {
    char *pattern cc_cleanup(cc_free_p) = cc_xasprintf("%s/*.conflist", directory);
    json_t *found = NULL;
    glob_t files = {0};

    glob(pattern, 0, NULL, &files);
    for (size_t i = 0; i < files.gl_pathc && !found; i++) {
        found = read_conflist(files.gl_pathv[i]);
        if (*name && !cc_text_equal(cc_json_text(found, "name"), name))
            cc_json_decref_p(&found);
    }
    globfree(&files);
    return found;
}

int vk_conflist_check(const char *directory, const char *network, struct cc_err *err) {
    bool is_auto = cc_text_equal(network, "auto");
    json_t *conflist cc_cleanup(cc_json_decref_p) = find_conflist(directory, is_auto ? VK_DHCP_NETWORK : network);

    if (!conflist && is_auto)
        conflist = find_conflist(directory, "");
    const char *plugin = cc_json_text(json_array_get(cc_json_member(conflist, "plugins"), 0), "type");

    /* flannel delegates to the bridge plugin. */
    if (!plugin || cc_text_equal(plugin, "bridge") || cc_text_equal(plugin, "flannel"))
        return 0;
    return cc_err_set(err, CC_UNSUPPORTED,
                      "network %s uses the CNI plugin %s; name a network of the plugin `bridge` in the set's `network` "
                      "or in node.defaultNetwork",
                      cc_text_or(cc_json_text(conflist, "name"), ""), plugin);
}
