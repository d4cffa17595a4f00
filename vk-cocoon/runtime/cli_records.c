/* vk-cocoon reads `id`, `hypervisor`, `state`, `pid`, `config.name`, `console_path`, `config.image`, `config.windows`
 * and `network_configs[]`. Each NIC there has `tap`, `mac` and, for a static address, a `network` with `ip`, `gateway`
 * and `prefix`. A NIC is static only if `network.ip` is not empty. The VM's MAC is that of NIC 0, and so is its address
 * if that NIC is static. A list is an array, or else the sentence `No VMs found.` */
#include "runtime/cli_records.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/synced.h"
#include "runtime/mounts.h"
#include "runtime/snapshot_names.h"
#include "base/time.h"
#include "runtime/cli_phrases.h"

/* Ids become arguments and parts of paths: one word, no slash, no leading '-'. */
static bool is_plain_id(const char *id) {
    size_t bytes = strlen(id);

    if (bytes > VK_ID_BYTES_MAX || id[0] == '-' || id[0] == '.')
        return false;
    for (size_t i = 0; i < bytes; i++)
        if ((unsigned char)id[i] <= ' ' || id[i] == '/' || (unsigned char)id[i] >= 0x7f)
            return false;
    return true;
}

static int read_nics(const json_t *record, struct vk_vm *vm, struct cc_err *err) {
    const json_t *configs = cc_json_member(record, "network_configs");
    size_t count = 0;

    if (!configs)
        return 0;
    if (!json_is_array(configs))
        return cc_err_set(err, CC_PROTOCOL, "network_configs is not an array");
    if (json_array_size(configs) > VK_NICS_MAX)
        return cc_err_set(err, CC_LIMIT, "VM has %zu NICs, at most %d are accepted", json_array_size(configs),
                          VK_NICS_MAX);
    vm->nics = CC_ARENA_ARRAY(&vm->arena, struct vk_nic, json_array_size(configs) + 1);
    for (size_t i = 0; i < json_array_size(configs); i++) {
        const json_t *config = json_array_get(configs, i);
        const json_t *network;

        if (!json_is_object(config)) /* whether a null element can occur is not determined: it is no NIC */
            continue;
        network = cc_json_member(config, "network");

        struct vk_nic *nic = &vm->nics[count++];
        nic->tap = cc_json_text_dup(config, "tap", &vm->arena);
        nic->mac = cc_json_text_dup(config, "mac", &vm->arena);
        nic->ip = cc_json_text_dup(network, "ip", &vm->arena);
        nic->gateway = cc_json_text_dup(network, "gateway", &vm->arena);
        int64_t prefix = cc_json_int(network, "prefix", 0);
        nic->prefix = prefix >= 0 && prefix <= 128 ? (int)prefix : 0;
        nic->is_static = nic->ip[0] != '\0';
    }
    vm->nic_count = count;
    if (count > 0) {
        vm->mac = vm->nics[0].mac;
        vm->ip = vm->nics[0].ip;
    }
    return 0;
}

static int read_vm(const json_t *record, const struct vk_vm **ret, struct cc_err *err) {
    struct vk_vm *vm = vk_vm_new();
    const json_t *config = cc_json_member(record, "config");

    vm->id = cc_json_text_dup(record, "id", &vm->arena);
    vm->name = cc_json_text_dup(config, "name", &vm->arena);
    vm->hypervisor = cc_json_text_dup(record, "hypervisor", &vm->arena);
    vm->state = cc_json_text_dup(record, "state", &vm->arena);
    vm->image = cc_json_text_dup(config, "image", &vm->arena);
    vm->image_digest = cc_json_text_dup(config, "image_digest", &vm->arena);
    vm->mounts = vk_mounts_of_config(config, &vm->arena);
    vm->started = cc_json_text_dup(record, "started_at", &vm->arena);
    vm->console = cc_json_text_dup(record, "console_path", &vm->arena);
    vm->api_socket = cc_json_text_dup(record, "socket_path", &vm->arena);
    vm->is_windows = json_is_true(cc_json_member(config, "windows"));
    vm->cpus = cc_json_int(config, "cpu", 0);
    vm->memory_bytes = cc_json_int(config, "memory", 0);
    vm->storage_bytes = cc_json_int(config, "storage", 0);
    vm->disk_count = json_array_size(cc_json_member(record, "storage_configs"));
    vm->pid = cc_json_int(record, "pid", 0);
    /* The record of a hypervisor that died keeps its pid, which another process may get. */
    if (vm->pid < 0 || vm->pid > INT32_MAX || cc_text_starts_with(vm->state, "stopped"))
        vm->pid = 0;
    if (!cc_rfc3339_parse(cc_text_or(cc_json_text(record, "created_at"), ""), &vm->created))
        vm->created = (struct cc_wall){0};

    int rc = 0;
    if (!is_plain_id(vm->id))
        rc = cc_err_set(err, CC_PROTOCOL, "VM id \"%.40s\" is malformed", vm->id);
    if (rc == 0)
        rc = read_nics(record, vm, err);
    if (rc == 0)
        *ret = vm;
    else
        vk_vm_unref(vm);
    return rc;
}

static int parse_object(const char *bytes, size_t count, size_t limit, json_t **ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_json_parse(bytes, count, limit, &root, err);

    if (rc != 0)
        return rc;
    if (!json_is_object(root))
        return cc_err_set(err, CC_PROTOCOL, "not a JSON object");
    *ret = cc_take(root);
    return 0;
}

static int parse_array(const char *bytes, size_t count, size_t elements_max, json_t **ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_json_parse(bytes, count, VK_LIST_BYTES_MAX, &root, err);

    if (rc != 0)
        return rc;
    /* A nil Go slice prints as null. */
    if (json_is_null(root)) {
        *ret = json_array();
        return 0;
    }
    if (!json_is_array(root))
        return cc_err_set(err, CC_PROTOCOL, "not a JSON array");
    if (json_array_size(root) > elements_max)
        return cc_err_set(err, CC_LIMIT, "list has %zu elements, at most %zu are accepted", json_array_size(root),
                          elements_max);
    *ret = cc_take(root);
    return 0;
}

int vk_vm_parse(const char *bytes, size_t count, const struct vk_vm **ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int rc = parse_object(bytes, count, VK_RECORD_BYTES_MAX, &root, err);

    if (rc != 0)
        return rc;
    if (cc_text_is_empty(cc_json_text(root, "id")))
        return cc_err_set(err, CC_PROTOCOL, "VM record has no id");
    return read_vm(root, ret, err);
}

/* A NUL would end the text for who looks at it, and hide a list behind it. */
static bool says_empty(const char *bytes, size_t count) {
    return memchr(bytes, '\0', count) == NULL && vk_output_is_empty_list(bytes);
}

int vk_vm_list_parse(const char *bytes, size_t count, struct vk_vm_list *ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;

    if (says_empty(bytes, count)) {
        *ret = (struct vk_vm_list){0};
        return 0;
    }
    int rc = parse_array(bytes, count, VK_VMS_MAX, &root, err);
    if (rc != 0)
        return rc;

    struct vk_vm_list list = {.items = cc_xcalloc(json_array_size(root) + 1, sizeof *list.items)};
    for (size_t i = 0; i < json_array_size(root) && rc == 0; i++) {
        const json_t *element = json_array_get(root, i);

        /* A list that cannot be read whole proves nothing about the VMs in it. */
        if (!json_is_object(element))
            rc = cc_err_set(err, CC_PROTOCOL, "element %zu of the list is not an object", i);
        else if (!cc_text_is_empty(cc_json_text(element, "id")))
            rc = read_vm(element, &list.items[list.count], err);
        list.count += rc == 0 && list.items[list.count] != NULL;
    }
    if (rc == 0)
        *ret = list;
    else
        vk_vm_list_done(&list);
    return rc;
}

static int64_t created_unix_s(const json_t *snapshot) {
    struct cc_wall created;
    bool is_known = cc_rfc3339_parse(cc_text_or(cc_json_text(snapshot, "created_at"), ""), &created);

    return is_known ? created.ns / CC_NS_PER_S : 0;
}

int vk_snapshot_parse(const char *bytes, size_t count, struct vk_snapshot_record **ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int rc = parse_object(bytes, count, VK_RECORD_BYTES_MAX, &root, err);

    if (rc != 0)
        return rc;
    const char *id = cc_json_text(root, "id");
    if (cc_text_is_empty(id) || !is_plain_id(id))
        return cc_err_set(err, CC_PROTOCOL, "snapshot record has no usable id");

    struct vk_snapshot_record *record = CC_NEW(struct vk_snapshot_record);
    record->id = cc_json_text_dup(root, "id", &record->arena);
    record->name = vk_snapshot_name_from_cli(cc_json_text_dup(root, "name", &record->arena), &record->arena);
    record->image = cc_json_text_dup(root, "image", &record->arena);
    record->image_digest = cc_json_text_dup(root, "image_digest", &record->arena);
    record->image_type = cc_json_text_dup(root, "image_type", &record->arena);
    record->hypervisor = cc_json_text_dup(root, "hypervisor", &record->arena);
    record->description = cc_json_text_dup(root, "description", &record->arena);
    record->mounts = vk_mounts_of_config(root, &record->arena);
    record->created_unix_s = created_unix_s(root);
    record->memory_bytes = cc_json_int(root, "memory", 0);
    record->storage_bytes = cc_json_int(root, "storage", 0);
    record->is_disk_frozen = cc_json_bool(root, CC_QEMU_DISK_FROZEN);
    *ret = record;
    return 0;
}

int vk_snapshot_list_parse(const char *bytes, size_t count, struct vk_snapshot_list *ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    struct vk_snapshot_list list = {0};

    if (says_empty(bytes, count)) {
        *ret = list;
        return 0;
    }
    int rc = parse_array(bytes, count, VK_SNAPSHOTS_MAX, &root, err);
    if (rc != 0)
        return rc;
    list.items = cc_arena_alloc(&list.arena, (json_array_size(root) + 1) * sizeof *list.items);
    for (size_t i = 0; i < json_array_size(root); i++) {
        const json_t *element = json_array_get(root, i);
        const char *id = cc_json_text(element, "id");

        /* A copy that cannot be named cannot be judged: it stays. */
        if (cc_text_is_empty(id) || !is_plain_id(id) || cc_text_is_empty(cc_json_text(element, "name")))
            continue;
        list.items[list.count].id = cc_json_text_dup(element, "id", &list.arena);
        list.items[list.count].name =
            vk_snapshot_name_from_cli(cc_json_text_dup(element, "name", &list.arena), &list.arena);
        list.items[list.count++].created_unix_s = created_unix_s(element);
    }
    *ret = list;
    return 0;
}

int vk_reclaim_parse(const char *bytes, size_t count, enum vk_reclaim_outcome *ret, struct cc_err *err) {
    static const struct {
        const char *word;
        enum vk_reclaim_outcome outcome;
    } words[] = {
        {"collected", VK_RECLAIM_COLLECTED},
        {"busy", VK_RECLAIM_BUSY},
        {"not-creating", VK_RECLAIM_NOT_CREATING},
        {"not-found", VK_RECLAIM_NOT_FOUND},
    };
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int rc = parse_object(bytes, count, VK_RECORD_BYTES_MAX, &root, err);

    if (rc != 0)
        return rc;
    const char *outcome = cc_json_text(root, "outcome");
    if (cc_text_is_empty(outcome))
        return cc_err_set(err, CC_PROTOCOL, "no outcome");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(words); i++)
        if (cc_text_equal(words[i].word, outcome)) {
            *ret = words[i].outcome;
            return 0;
        }
    return cc_err_set(err, CC_PROTOCOL, "unknown outcome \"%.40s\"", outcome);
}

int vk_event_parse(const char *bytes, size_t count, enum vk_event_type *ret_type, const struct vk_vm **ret,
                   struct cc_err *err) {
    static const struct {
        const char *word;
        enum vk_event_type type;
    } words[] = {{"ADDED", VK_EVENT_ADDED}, {"MODIFIED", VK_EVENT_MODIFIED}, {"DELETED", VK_EVENT_DELETED}};
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int rc = parse_object(bytes, count, VK_EVENT_LINE_BYTES_MAX, &root, err);

    if (rc != 0)
        return rc;
    const char *word = cc_text_or(cc_json_text(root, "event"), "");
    const json_t *record = cc_json_member(root, "vm");
    if (cc_text_is_empty(cc_json_text(record, "id")) &&
        cc_text_is_empty(cc_json_text(cc_json_member(record, "config"), "name")))
        return cc_err_set(err, CC_INVALID, "event names no VM");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(words); i++)
        if (cc_text_equal(words[i].word, word)) {
            rc = read_vm(record, ret, err);
            if (rc == 0)
                *ret_type = words[i].type;
            return rc;
        }
    return cc_err_set(err, CC_INVALID, "unknown event \"%.40s\"", word);
}

int vk_console_pty_parse(const char *bytes, size_t count, char **ret, struct cc_err *err) {
    static const char prefix[] = "/dev/pts/";
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int32_t number;
    int rc = parse_object(bytes, count, VK_RECORD_BYTES_MAX, &root, err);

    if (rc != 0)
        return rc;
    const char *path = cc_text_or(cc_json_text(cc_json_path(root, "config", "console", NULL), "file"), "");
    if (*path && !(cc_text_starts_with(path, prefix) && cc_parse_int32(path + strlen(prefix), 0, INT32_MAX, &number)))
        return cc_err_set(err, CC_PROTOCOL, "config.console.file is not a PTY");
    *ret = cc_xstrdup(path);
    return 0;
}
