#include "cli/vm_config.h"

#include "base/json.h"
#include "base/text.h"
#include "cli/arguments.h"
#include "cli/image.h"
#include "cli/snapshot.h"
#include "host/files.h"
#include "host/util.h"
#include "store/archive.h"

#define MEMORY_MIN (INT64_C(512) << 20)
#define STORAGE_MIN (INT64_C(10) << 30)
#define NAME_PATTERN "^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$"

void take_switch(json_t *config, const char *key, struct arguments *arguments, const char *flag) {
    if (take_flag(arguments, flag))
        cc_json_set_bool(config, key, true);
}

json_t *config_take(struct arguments *arguments) {
    json_t *config = json_object();
    const char *network = take_option(arguments, "--network");
    cc_json_set_text(config, "name", cc_text_or(take_option(arguments, "--name"), "unnamed"));
    if (!cc_text_is_empty(network))
        cc_json_set_text(config, "network", network);
    take_switch(config, "no_direct_io", arguments, "--no-direct-io");
    return config;
}

void config_take_sizes(json_t *config, struct arguments *arguments) {
    cc_json_set_int(config, "cpu", take_number(arguments, "--cpu", INT32_MIN, INT32_MAX, 2));
    cc_json_set_int(config, "memory", take_size(arguments, "--memory", INT64_C(1) << 30));
    cc_json_set_int(config, "storage", take_size(arguments, "--storage", STORAGE_MIN));
}

void config_validate(const json_t *config) {
    const char *name = cc_json_text(config, "name");
    long long cpus = cc_json_int(config, "cpu", 0), memory = cc_json_int(config, "memory", 0),
              storage = cc_json_int(config, "storage", 0);
    if (!matches(NAME_PATTERN, name))
        die("vm name \"%s\" is invalid: must match %s (max 63 chars)", name, NAME_PATTERN);
    if (cpus < 1)
        die("--cpu must be at least 1, got %lld", cpus);
    if (memory < MEMORY_MIN)
        die("--memory must be at least 512M, got %lld", memory);
    if (storage < STORAGE_MIN)
        die("--storage must be at least 10G, got %lld", storage);
}

void config_set_image(json_t *config, const char *reference) {
    json_t *image cc_cleanup(cc_json_decref_p) = image_resolve("images", reference);
    cc_json_set_text(config, "image", reference);
    cc_json_set_text(config, "image_digest", cc_json_text(image, "id"));
    cc_json_set_text(config, "image_type", cc_json_text(image, "type"));
}

json_t *clone_source(struct arguments *arguments, char ret_files[PATH_BYTES]) {
    const char *from_dir = take_option(arguments, "--from-dir");
    expect_words(arguments, from_dir ? 0 : 1, "vm clone [flags] SNAPSHOT | --from-dir DIR");
    if (from_dir) {
        path_of(ret_files, "%s/" ENVELOPE_FILE, from_dir);
        json_t *envelope cc_cleanup(cc_json_decref_p) = read_json(ret_files);
        if (cc_json_int(envelope, "version", 0) != 1)
            die("clone: %s is missing or not version 1", ret_files);
        path_of(ret_files, "%s", from_dir);
        return json_incref(json_object_get(envelope, "config"));
    }
    json_t *snapshot = snapshot_open("clone", arguments->words[0]);
    snapshot_dir(ret_files, snapshot);
    return snapshot;
}
