/* The host's networks: the files <root>/cni/net.d/NAME.conflist, as the real CLI reads them from /etc/cni/net.d. A host
 * without that folder has cocoon-dhcp, and after it static0. */
#include "sim.h"

#include <dirent.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/json.h"
#include "base/text.h"

static int is_conflist(const struct dirent *entry) {
    return cc_text_ends_with(entry->d_name, ".conflist");
}

/* With an IPAM plugin the host chooses the address; without one the guest asks by DHCP. */
static bool has_ipam(const json_t *conflist) {
    const json_t *plugin = json_array_get(json_object_get(conflist, "plugins"), 0);
    return cc_json_text(json_object_get(plugin, "ipam"), "type") != NULL;
}

/* Name -> whether its addresses are static, in the order of the file names. Loaded once and kept. */
static json_t *networks(void) {
    static json_t *all;
    char folder[PATH_BYTES], path[PATH_BYTES];
    struct dirent **entries;
    if (all)
        return all;
    path_of(folder, "%s/cni/net.d", root_dir());
    int count = scandir(folder, &entries, is_conflist, alphasort);
    if (count < 0)
        return all = json_pack("{s:b,s:b}", "cocoon-dhcp", false, "static0", true);
    if (count == 0)
        die("configure network: no conflist found in %s", folder);
    all = json_object();
    for (int i = 0; i < count; i++) {
        path_of(path, "%s/%s", folder, entries[i]->d_name);
        free(entries[i]);
        json_t *conflist cc_cleanup(cc_json_decref_p) = json_load_file(path, 0, NULL);
        if (!cc_json_text(conflist, "name"))
            die("configure network: parse %s: no name", path);
        cc_json_set_bool(all, cc_json_text(conflist, "name"), has_ipam(conflist));
    }
    free(entries);
    return all;
}

const char *conflist_resolve(const char *name) {
    struct cc_buf available cc_cleanup(cc_buf_done);
    const char *known;
    json_t *value;
    cc_buf_init(&available, 4096);
    json_object_foreach (networks(), known, value) {
        if (cc_text_is_empty(name) || cc_text_equal(name, known))
            return known;
        cc_buf_printf(&available, "%s%s", available.len ? ", " : "", known);
    }
    die("configure network: conflist \"%s\" not found (available: %s)", name, available.data);
}

bool conflist_is_static(const char *name) {
    return !cc_text_is_empty(name) && cc_json_bool(networks(), name);
}
