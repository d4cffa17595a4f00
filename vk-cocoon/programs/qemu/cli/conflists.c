#include "cli/conflists.h"

#include <dirent.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/util.h"

static int is_conflist(const struct dirent *entry) {
    return cc_text_ends_with(entry->d_name, ".conflist");
}

json_t *conflists_load(const char *directory) {
    struct dirent **entries;
    int count = scandir(directory, &entries, is_conflist, alphasort);
    if (count < 0)
        return NULL;
    if (count == 0)
        die("configure network: no conflist found in %s", directory);
    json_t *all = json_object();
    for (int i = 0; i < count; i++) {
        char path[PATH_BYTES];
        path_of(path, "%s/%s", directory, entries[i]->d_name);
        free(entries[i]);
        json_t *conflist cc_cleanup(cc_json_decref_p) = read_json(path);
        const char *name = cc_json_text(conflist, "name");
        json_t *plugin = json_array_get(cc_json_member(conflist, "plugins"), 0);
        if (!name)
            die("configure network: parse %s: no name", path);
        if (!json_object_get(all, name))
            json_object_set(all, name, plugin ? plugin : json_null());
    }
    free(entries);
    return all;
}

const char *conflists_resolve(json_t *all, const char *name) {
    struct cc_buf available cc_cleanup(cc_buf_done);
    const char *known;
    json_t *value;
    cc_buf_init(&available, 4096);
    json_object_foreach (all, known, value) {
        if (cc_text_is_empty(name) || cc_text_equal(name, known))
            return known;
        cc_buf_printf(&available, "%s%s", available.len ? ", " : "", known);
    }
    die("configure network: conflist \"%s\" not found (available: %s)", name, available.data);
}
