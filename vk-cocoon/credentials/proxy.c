#include "credentials/proxy.h"

#include "base/text.h"
#include "credentials/sockets.h"
#include "credentials/sweeper.h"

struct change {
    struct vk_proxy *proxy;
    struct vk_proxy_plan *wanted;
    struct cc_err *err;
};
#define CALL(change, arena, expected, format, ...)                                                                     \
    vk_proxy_process_call((change)->proxy->process, cc_arena_printf(arena, format "\n", __VA_ARGS__), expected,        \
                          (change)->err)

static bool has_certificate(const struct vk_proxy_plan *plan, const char *name) {
    return cc_strmap_has(&plan->tables[VK_PROXY_CERTIFICATES], name) && !cc_strmap_has(&plan->refusals, name);
}

static int delete_certificate(const struct change *change, const char *list, const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!has_certificate(&change->proxy->loaded, name))
        return 0;
    int rc = CALL(change, &arena, "deleted in crtlist", "del ssl crt-list %s %s.pem", list, name);

    return rc != 0 ? rc : CALL(change, &arena, "deleted!", "del ssl cert %s.pem", name);
}

static int put_certificate(const struct change *change, const char *list, const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    bool exists = has_certificate(&change->proxy->loaded, name);
    struct cc_err refusal = {0};
    const char *pem = NULL;
    int rc = cc_yield_if_due(change->err);

    if (rc == 0 && vk_ca_issue(change->proxy->issuer->ca, name, cc_now_wall(), &arena, &pem, &refusal) != 0) {
        cc_strmap_set(&change->wanted->refusals, &change->wanted->arena, name, refusal.msg);
        return delete_certificate(change, list, name);
    }
    if (rc == 0 && !exists)
        rc = CALL(change, &arena, "New empty", "new ssl cert %s.pem", name);
    if (rc == 0)
        rc = CALL(change, &arena, "Transaction created", "set ssl cert %s.pem <<\n%s", name, pem);
    if (rc == 0)
        rc = CALL(change, &arena, "Success!", "commit ssl cert %s.pem", name);
    if (rc == 0 && !exists)
        rc = CALL(change, &arena, "Success!", "add ssl crt-list %s %s.pem", list, name);
    return rc;
}

static int put_entry(const struct change *change, enum vk_proxy_table table, struct cc_pair entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = vk_proxy_process_table(change->proxy->process, table);
    const char *old = cc_strmap_get(&change->proxy->loaded.tables[table], entry.key);
    const char *refusal = cc_strmap_get(&change->proxy->loaded.refusals, entry.key);

    if (cc_text_equal(old, entry.value)) {
        if (refusal && table == VK_PROXY_CERTIFICATES)
            cc_strmap_set(&change->wanted->refusals, &change->wanted->arena, entry.key, refusal);
        return 0;
    }
    if (table == VK_PROXY_CERTIFICATES)
        return put_certificate(change, name, entry.key);
    return CALL(change, &arena, NULL, "%s map %s %s %s", old ? "set" : "add", name, entry.key, entry.value);
}

static int delete_if_unwanted(const struct change *change, enum vk_proxy_table table, const char *key) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = vk_proxy_process_table(change->proxy->process, table);

    if (cc_strmap_has(&change->wanted->tables[table], key))
        return 0;
    if (table != VK_PROXY_CERTIFICATES)
        return CALL(change, &arena, NULL, "del map %s %s", name, key);
    return delete_certificate(change, name, key);
}

static int reset_outdated(const struct vk_proxy *proxy, const struct cc_strmap *wanted, struct cc_err *err) {
    const struct cc_strmap *tickets = &proxy->loaded.tables[VK_PROXY_TICKETS];
    struct cc_address_builder builder = {0};

    for (size_t i = 0; i < tickets->count; i++) {
        uint32_t address = cc_address_parse(tickets->items[i].key);

        if (!cc_text_equal(tickets->items[i].value, cc_strmap_get(wanted, tickets->items[i].key)))
            cc_addresses_add(&builder, address, address);
    }
    const struct cc_addresses *outdated cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);

    return vk_sockets_reset(outdated, err);
}

/* A table's entries lead to those of earlier tables, and so are deleted before them and added after them. */
static int send_changes(const struct change *change) {
    int rc = 0;

    for (int table = VK_PROXY_TABLES - 1; table >= 0; table--) {
        const struct cc_strmap *loaded = &change->proxy->loaded.tables[table];

        for (size_t i = 0; i < loaded->count && rc == 0; i++)
            rc = delete_if_unwanted(change, (enum vk_proxy_table)table, loaded->items[i].key);
    }
    if (rc == 0)
        rc = reset_outdated(change->proxy, &change->wanted->tables[VK_PROXY_TICKETS], change->err);
    for (enum vk_proxy_table table = 0; table < VK_PROXY_TABLES; table++) {
        for (size_t i = 0; i < change->wanted->tables[table].count && rc == 0; i++)
            rc = put_entry(change, table, change->wanted->tables[table].items[i]);
    }
    return rc == 0 ? 0 : cc_err_wrap(change->err, "update haproxy");
}

bool vk_proxy_is_running(const struct vk_proxy *proxy) {
    return proxy->process && !vk_proxy_process_has_ended(proxy->process);
}

int vk_proxy_apply(struct vk_proxy *proxy, struct vk_proxy_plan *take_plan, struct cc_err *err) {
    int rc = proxy->process ? 0 : vk_proxy_process_start(&proxy->options, &proxy->process, err);

    if (rc == 0 && !proxy->sweeper)
        proxy->sweeper = vk_sweeper_start(proxy->options.loop);
    if (rc == 0)
        rc = send_changes(&(struct change){proxy, take_plan, err});
    vk_proxy_plan_done(rc == 0 ? &proxy->loaded : take_plan);
    if (rc == 0)
        proxy->loaded = *take_plan;
    *take_plan = (struct vk_proxy_plan){0};
    return rc;
}

const char *vk_proxy_refusal(const struct vk_proxy *proxy, const struct cc_egress *egress) {
    for (size_t i = 0; i < egress->count; i++) {
        const char *refusal = cc_strmap_get(&proxy->loaded.refusals, egress->domains[i].name);

        if (refusal && egress->domains[i].secret_name)
            return refusal;
    }
    return NULL;
}

void vk_proxy_stop(struct vk_proxy *proxy) {
    cc_ignore(reset_outdated(proxy, &(struct cc_strmap){0}, &(struct cc_err){0}), "they close with the process");
    cc_fiber_join_p(&proxy->sweeper);
    vk_proxy_process_free(proxy->process);
    proxy->process = NULL;
    vk_proxy_plan_done(&proxy->loaded);
}
