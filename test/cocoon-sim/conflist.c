/* The host's networks: the files <root>/cni/net.d/NAME.conflist, as the real CLI reads them from /etc/cni/net.d. A host
 * without that folder has cocoon-dhcp, and after it static0. */
#include "sim.h"

#include "base/json.h"
#include "base/text.h"

/* Loaded once and kept. */
static json_t *networks(void) {
    static json_t *all;
    char folder[PATH_BYTES];
    path_of(folder, "%s/cni/net.d", root_dir());
    if (!all && !(all = conflists_load(folder)))
        all = json_pack("{s:{},s:{s:{s:s}}}", "cocoon-dhcp", "static0", "ipam", "type", "host-local");
    return all;
}

const char *conflist_resolve(const char *name) {
    return conflists_resolve(networks(), name);
}

/* With an IPAM plugin the host chooses the address; without one the guest asks by DHCP. */
bool conflist_is_static(const char *name) {
    return !cc_text_is_empty(name) && cc_json_path(networks(), name, "ipam", "type", NULL);
}
