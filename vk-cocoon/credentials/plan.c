#include "credentials/plan.h"

#include <inttypes.h>
#include <limits.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/codec.h"
#include "base/text.h"
#include "firewall/script.h"
#include "meta/credentials.h"

#define FORMAT(plan, ...) cc_arena_printf(&(plan)->arena, __VA_ARGS__)

void vk_proxy_plan_done(struct vk_proxy_plan *plan) {
    cc_arena_done(&plan->arena);
    *plan = (struct vk_proxy_plan){0};
}

static void put(struct vk_proxy_plan *plan, enum vk_proxy_table table, const char *key, const char *value) {
    cc_strmap_set(&plan->tables[table], &plan->arena, key, value);
}

static void add_routes(struct vk_proxy_plan *plan, const struct vk_plan_guest *guest, const char *ticket) {
    for (size_t i = 0; guest->addresses && i < guest->addresses->count; i++) {
        for (uint64_t at = guest->addresses->ranges[i].first; at <= guest->addresses->ranges[i].last; at++)
            put(plan, VK_PROXY_TICKETS, FORMAT(plan, VK_DOTTED, VK_OCTETS((uint32_t)at)), ticket);
    }
    for (size_t i = 0; i < guest->egress->count; i++) {
        const char *name = guest->egress->domains[i].name;

        if (!cc_egress_domain_has_https(&guest->egress->domains[i]))
            continue;
        if (*name == '*')
            put(plan, VK_PROXY_SUFFIXES, FORMAT(plan, "%s/%s", name + 1, ticket), "relay");
        else
            put(plan, VK_PROXY_NAMES, FORMAT(plan, "%s/%s", ticket, name),
                cc_egress_secret_of(guest->egress, name) ? "terminate" : "relay");
    }
}

/* PATHS of plan.h, or NULL if the Secret does not list the name. */
static const char *format_paths(struct vk_proxy_plan *plan, const struct cc_credential *credential, const char *name) {
    if (cc_strlist_has(&credential->domains, name))
        return "*";
    struct cc_arena scratch cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist paths = cc_credential_paths_of(credential, name, &scratch);
    struct cc_buf text cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&text, INT_MAX);
    for (size_t i = 0; i < paths.count; i++) {
        const char *path = paths.items[i];
        int length = (int)strcspn(path, "*");

        cc_buf_printf(&text, "%.*s%s|", length, path, path[length] ? "" : "?");
    }
    return paths.count > 0 ? cc_arena_strdup(&plan->arena, text.data) : NULL;
}

/* The reason is NULL if the Secret may be sent to the name. */
static struct vk_credentials_report find_problem(const struct vk_secret_state *secret, bool lists_name,
                                                 const struct cc_strlist *headers) {
    if (!secret->credential.value)
        return (struct vk_credentials_report){secret->reason, secret->cause};
    if (!lists_name)
        return (struct vk_credentials_report){CC_CREDENTIALS_INVALID_SECRET,
                                              "its key domains does not list this name; ask its owner to add it"};
    if (!cc_strlist_has(headers, secret->credential.header))
        return (struct vk_credentials_report){CC_CREDENTIALS_INVALID_SECRET,
                                              "its header is not allowed; an administrator can add it to the chart "
                                              "value node.guestNetwork.credentialHeaders"};
    return (struct vk_credentials_report){0};
}

struct vk_credentials_report vk_proxy_plan_add(struct vk_proxy_plan *plan, const struct vk_plan_guest *guest,
                                               const struct cc_strlist *headers, const char *certificate_version) {
    const char *ticket = FORMAT(plan, "%" PRIu64 ":%s:%s", guest->ticket, guest->namespace, guest->pod_uid);
    const struct vk_secret_state *const *next = guest->secrets;
    struct vk_credentials_report first = {0};

    add_routes(plan, guest, ticket);
    for (size_t i = 0; i < guest->egress->count; i++) {
        const struct cc_egress_domain *domain = &guest->egress->domains[i];

        if (!domain->secret_name)
            continue;
        const struct vk_secret_state *secret = *next++;
        const char *paths = format_paths(plan, &secret->credential, domain->name);
        struct vk_credentials_report problem = find_problem(secret, paths != NULL, headers);

        put(plan, VK_PROXY_CERTIFICATES, domain->name, certificate_version);
        if (problem.reason && !first.reason)
            first =
                (struct vk_credentials_report){problem.reason, FORMAT(plan, "Secret %s for %s: %s", domain->secret_name,
                                                                      domain->name, problem.message)};
        if (problem.reason || !secret->credential.value)
            continue;
        char *value cc_cleanup(cc_free_p) =
            cc_base64_encode(secret->credential.value, strlen(secret->credential.value));

        put(plan, VK_PROXY_CREDENTIALS, FORMAT(plan, "%s/%s", ticket, domain->name),
            FORMAT(plan, "%s:%s:%s", secret->credential.header, value, paths));
    }
    return first.reason ? first : (struct vk_credentials_report){CC_CREDENTIALS_READY, ""};
}
