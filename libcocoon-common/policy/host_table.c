#include "policy/host_table.h"

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"

#define RANGE_SIZE_MAX (1U << 24)

static bool parse_line(char *line, struct cc_host_entry *ret) {
    const char *name = strsep(&line, " "), *address = strsep(&line, " "), *subnet = strsep(&line, " ");
    struct cc_address_range range = {0};

    if (!subnet || !cc_name_is_dns1123_subdomain(name))
        return false;
    bool has_subnet =
        cc_cidr_parse(subnet, &range) == CC_CIDR_IPV4 && range.last - range.first == CC_HOST_SUBNET_SIZE - 1;

    *ret = (struct cc_host_entry){name, cc_address_parse(address), has_subnet ? range.first : 0};
    return true;
}

static bool is_first(json_t *seen, const char *key) {
    bool is_new = !json_object_get(seen, key);

    cc_json_set_bool(seen, key, true);
    return is_new;
}

static void parse_lines(struct cc_host_table *table) {
    struct cc_arena *arena = &table->base.arena;
    json_t *names cc_cleanup(cc_json_decref_p) = json_object();
    json_t *subnets cc_cleanup(cc_json_decref_p) = json_object();
    char *rest = cc_arena_strdup(arena, table->text);
    size_t lines = 1;

    for (const char *at = rest; *at; at++)
        lines += *at == '\n';
    table->entries = CC_ARENA_ARRAY(arena, struct cc_host_entry, lines);
    while (rest) {
        struct cc_host_entry entry;

        if (!parse_line(strsep(&rest, "\n"), &entry) || !is_first(names, entry.name))
            continue;
        if (!is_first(subnets, cc_host_address_text(entry.subnet, arena)))
            entry.subnet = 0;
        table->entries[table->count++] = entry;
    }
}

static int32_t decode_mtu(const json_t *data) {
    uint8_t *text cc_cleanup(cc_free_p) = NULL;
    size_t bytes = 0;
    int32_t mtu = 0;
    bool is_valid = cc_base64_decode(cc_text_or(cc_json_text(data, "mtu"), ""), &text, &bytes) && bytes > 0 &&
                    cc_parse_int32((const char *)text, CC_HOST_MTU_MIN, CC_HOST_MTU_MAX, &mtu);

    return is_valid ? mtu : 0;
}

static int decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct cc_host_table *table = CC_NEW(struct cc_host_table);
    const json_t *data = cc_json_member(json, "data");
    uint8_t *key cc_cleanup(cc_free_p) = NULL, *nodes cc_cleanup(cc_free_p) = NULL;
    size_t key_bytes = 0, nodes_bytes = 0;

    table->base.references = 1;
    int rc = cc_object_meta_decode(json, &table->base.arena, &table->base.meta, err);

    if (rc == 0 && (!cc_base64_decode(cc_text_or(cc_json_text(data, "key"), ""), &key, &key_bytes) ||
                    !cc_base64_decode(cc_text_or(cc_json_text(data, "nodes"), ""), &nodes, &nodes_bytes) ||
                    nodes_bytes > CC_HOST_TABLE_BYTES_MAX))
        rc = cc_err_set(err, CC_INVALID, "data: must be base64 of at most %zu bytes", CC_HOST_TABLE_BYTES_MAX);
    if (rc != 0) {
        cc_object_unref(&table->base);
        return rc;
    }
    table->mtu = decode_mtu(data);
    table->has_key = key_bytes == CC_HOST_KEY_BYTES;
    if (table->has_key)
        memcpy(table->key, key, CC_HOST_KEY_BYTES);
    table->text = cc_arena_strdup(&table->base.arena, cc_text_or((const char *)nodes, ""));
    parse_lines(table);
    *ret = &table->base;
    return 0;
}

const struct cc_kube_resource cc_host_table_resource = {
    .api_version = "v1", .kind = "Secret", .plural = "secrets", .namespaced = true, .decode = decode};

struct cc_host_entry *cc_host_find(struct cc_host_entry *entries, size_t count, const char *name) {
    for (size_t i = 0; i < count; i++)
        if (cc_text_equal(entries[i].name, name))
            return &entries[i];
    return NULL;
}

const char *cc_host_table_format(const struct cc_host_entry *entries, size_t count, struct cc_arena *arena) {
    struct cc_buf text cc_cleanup(cc_buf_done);

    cc_buf_init(&text, CC_HOST_TABLE_BYTES_MAX);
    for (const struct cc_host_entry *entry = entries; entry < entries + count; entry++) {
        cc_buf_printf(&text, "%s %s ", entry->name, entry->address ? cc_host_address_text(entry->address, arena) : "-");
        if (entry->subnet)
            cc_buf_printf(&text, "%s/%d\n", cc_host_address_text(entry->subnet, arena), CC_HOST_SUBNET_PREFIX);
        else
            cc_buf_puts(&text, "-\n");
    }
    return text.overflown ? NULL : cc_arena_strdup(arena, text.data);
}

const char *cc_host_address_text(uint32_t address, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%u.%u.%u.%u", address >> 24, address >> 16 & 255, address >> 8 & 255, address & 255);
}

int cc_host_range_parse(const char *text, struct cc_address_range *ret, struct cc_err *err) {
    if (cc_cidr_parse(text, ret) == CC_CIDR_IPV4 && ret->first != 0 &&
        ret->last - ret->first >= CC_HOST_SUBNET_SIZE - 1 && ret->last - ret->first < RANGE_SIZE_MAX)
        return 0;
    return cc_err_set(err, CC_INVALID, "the guests' range is \"%s\": must be an IPv4 CIDR with a prefix from 8 to %d",
                      cc_text_or(text, ""), CC_HOST_SUBNET_PREFIX);
}

int cc_host_ranges_parse(const char *list, struct cc_host_ranges *ret, struct cc_err *err) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(list, ""));

    ret->count = 0;
    for (char *rest = copy; !cc_text_is_empty(rest); ret->count++)
        if (ret->count == CC_HOST_RANGES_MAX ||
            cc_cidr_parse(strsep(&rest, ","), &ret->items[ret->count]) != CC_CIDR_IPV4)
            return cc_err_set(err, CC_INVALID, "must be up to %d IPv4 CIDRs, separated by commas", CC_HOST_RANGES_MAX);
    return 0;
}

bool cc_host_ranges_permit(const struct cc_host_ranges *ranges, uint32_t address) {
    for (size_t i = 0; i < ranges->count; i++)
        if (address >= ranges->items[i].first && address <= ranges->items[i].last)
            return true;
    return ranges->count == 0;
}
