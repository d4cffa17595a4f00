#include "credentials/issuer.h"

#include <inttypes.h>

#include "base/text.h"
#include "obs/log.h"

static void read_ca(struct vk_issuer *issuer) {
    struct vk_ca *ca = NULL;
    struct cc_err err = {0};
    CC_DEADLINE_MS(VK_ISSUER_READ_MS);
    int rc = vk_ca_load(issuer->kube, issuer->namespace, issuer->name, &ca, &err);

    if (rc == CC_CANCELED)
        return;
    if (rc == 0) {
        issuer->generation += !issuer->ca || !cc_text_equal(vk_ca_roots(ca), vk_ca_roots(issuer->ca));
        vk_ca_free(issuer->ca);
        issuer->ca = ca;
    } else if (rc != issuer->failure.code) {
        cc_log_warn("cannot read the CA for egress credentials", CC_KV("error", err.msg));
    }
    issuer->failure = rc == 0 ? (struct cc_err){0} : err;
    issuer->due = cc_mono_add_ms(cc_now_mono(), issuer->ca ? VK_ISSUER_POLL_MS : VK_ISSUER_RETRY_MS);
}

bool vk_issuer_refresh(struct vk_issuer *issuer) {
    if ((issuer->ca && issuer->reading.owner) || cc_mutex_lock(&issuer->reading, NULL) != 0)
        return false;
    bool is_due = !cc_mono_is_before(cc_now_mono(), issuer->due);

    if (is_due)
        read_ca(issuer);
    cc_mutex_unlock(&issuer->reading);
    return is_due;
}

const char *vk_issuer_version(const struct vk_issuer *issuer, struct cc_wall now, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%" PRIu64 ".%" PRId64, issuer->generation,
                           now.ns / (CC_NS_PER_S * 86400 * VK_ISSUER_REISSUE_DAYS));
}

void vk_issuer_done(struct vk_issuer *issuer) {
    vk_ca_free(issuer->ca);
    issuer->ca = NULL;
}
