#include "credentials/service.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/text.h"
#include "credentials/guests.h"
#include "credentials/proxy.h"
#include "credentials/sockets.h"
#include "firewall/failsafe.h"
#include "meta/credentials.h"
#include "obs/log.h"

#define FIRST_RETRY_MS 100
#define RETRY_MS_MAX 10000
#define AWAIT_POLL_MS 5
#define STOP_MS 2000

struct vk_credentials {
    struct vk_credentials_options options;
    const char *unsupported; /* the cause and the remedy, or NULL */
    struct vk_credential_guests guests;
    struct vk_issuer issuer;
    struct vk_proxy proxy;
    struct cc_fiber *reconciler, *ca_poller;
    struct cc_event is_due, has_guests;
    uint64_t requested, completed; /* changes, and how many of them the reports reflect */
};

CC_NO_YIELD static void touch(void *ctx) {
    struct vk_credentials *service = ctx;

    service->requested++;
    cc_event_set(&service->is_due);
}

/* --- reconciling -------------------------------------------------------------------------------------------------- */

struct reconcile {
    struct cc_arena arena;
    struct vk_proxy_plan plan;
    struct vk_admission admission;
};

static void reconcile_done(struct reconcile *reconcile) {
    cc_arena_done(&reconcile->arena);
    vk_proxy_plan_done(&reconcile->plan);
}

/* A new guest is not admitted before its Secrets are read, so that its first requests wait instead of failing. */
static struct vk_credentials_report plan_guest(const struct vk_credentials *service, struct vk_credential_guest *guest,
                                               struct reconcile *reconcile) {
    const struct vk_issuer *issuer = &service->issuer;
    struct vk_plan_guest input = {.ticket = guest->ticket,
                                  .namespace = guest->pod->base.meta.namespace,
                                  .pod_uid = guest->pod->base.meta.uid,
                                  .addresses = guest->addresses,
                                  .egress = &guest->egress};

    guest->was_read |= vk_credential_guest_is_read(guest);
    if (guest->problem)
        return (struct vk_credentials_report){CC_CREDENTIALS_UNSUPPORTED, guest->problem};
    if (!issuer->ca && issuer->failure.code != 0)
        return (struct vk_credentials_report){CC_CREDENTIALS_UNAVAILABLE, issuer->failure.msg};
    reconcile->admission.has_proxy = issuer->ca != NULL;
    if (!issuer->ca || (!guest->was_read && guest->planned_ticket != guest->ticket))
        return vk_credentials_pending;
    for (size_t i = 0; i < guest->secret_count; i++)
        input.secrets[i] = vk_secret_state(guest->secrets[i]);
    reconcile->admission.tickets[reconcile->admission.count++] = guest->planned_ticket = guest->ticket;
    struct vk_credentials_report report =
        vk_proxy_plan_add(&reconcile->plan, &input, &service->options.settings->credential_headers,
                          vk_issuer_version(issuer, cc_now_wall(), &reconcile->arena));

    return guest->was_read ? report : vk_credentials_pending;
}

static int admit(const struct vk_credentials *service, struct vk_admission admission, struct cc_err *err) {
    return service->options.admit(service->options.ctx, admission, err);
}

/* The guests are held first, so that a client which reconnects at once waits instead of being refused. */
static void stop_proxy(struct vk_credentials *service) {
    if (service->proxy.process)
        cc_ignore(admit(service, (struct vk_admission){.has_proxy = true}, &(struct cc_err){0}),
                  "the proxy ends anyway");
    vk_proxy_stop(&service->proxy);
    cc_ignore(admit(service, (struct vk_admission){0}, &(struct cc_err){0}), "the firewall retries");
}

/* The port has its rules before the proxy listens, and a guest is admitted after the proxy has its entries. */
static int apply(struct vk_credentials *service, struct reconcile *reconcile, struct cc_err *err) {
    int rc = 0;

    if (!service->proxy.process)
        rc = admit(service, (struct vk_admission){.has_proxy = true}, err);
    else if (!vk_proxy_is_running(&service->proxy))
        rc = cc_err_set(err, CC_UNAVAILABLE, "haproxy has ended; the node is restarting it");
    if (rc == 0)
        rc = vk_proxy_apply(&service->proxy, &reconcile->plan, err);
    return rc != 0 ? rc : admit(service, reconcile->admission, err);
}

static int reconcile_once(struct vk_credentials *service, struct cc_err *err) {
    struct reconcile reconcile cc_cleanup(reconcile_done) = {0};
    uint64_t request = service->requested;

    reconcile.admission.tickets = CC_ARENA_ARRAY(&reconcile.arena, uint64_t, HASH_COUNT(service->guests.first));
    for (struct vk_credential_guest *guest = service->guests.first; guest; guest = guest->hh.next) {
        guest->planned = plan_guest(service, guest, &reconcile);
        guest->planned.message = cc_arena_strdup(&reconcile.arena, guest->planned.message);
    }
    int rc = reconcile.admission.has_proxy ? apply(service, &reconcile, err) : 0;
    struct vk_credentials_report failure = {CC_CREDENTIALS_UNAVAILABLE, err->msg};

    if (rc != 0 || !reconcile.admission.has_proxy)
        stop_proxy(service);
    for (struct vk_credential_guest *guest = service->guests.first; guest; guest = guest->hh.next) {
        const char *refusal = vk_proxy_refusal(&service->proxy, &guest->egress);

        if (refusal && cc_text_equal(guest->planned.reason, CC_CREDENTIALS_READY))
            guest->planned = (struct vk_credentials_report){CC_CREDENTIALS_UNSUPPORTED, refusal};
        if (guest->planned.reason)
            vk_credential_guests_report(&service->guests, guest, rc == 0 || guest->problem ? guest->planned : failure);
    }
    service->completed = request;
    return rc;
}

static void run_reconciler(void *ctx) {
    struct vk_credentials *service = ctx;

    for (int64_t delay_ms = 0; cc_sleep_ms(delay_ms, NULL) == 0 && cc_event_wait(&service->is_due, NULL) == 0;) {
        struct cc_err err = {0};

        cc_event_clear(&service->is_due);
        int rc = reconcile_once(service, &err);

        if (cc_fiber_is_canceled())
            return;
        if (rc != 0 && delay_ms < RETRY_MS_MAX)
            cc_log_warn("the credential proxy is unavailable, retrying", CC_KV("error", err.msg));
        if (rc != 0)
            cc_event_set(&service->is_due);
        delay_ms = rc == 0 ? 0 : MIN(delay_ms * 2 + FIRST_RETRY_MS, RETRY_MS_MAX);
    }
}

/* Every read causes a reconcile, which also reissues the certificates that are due. */
static void refresh_ca(struct vk_credentials *service) {
    uint64_t generation = service->issuer.generation;

    if (!vk_issuer_refresh(&service->issuer))
        return;
    touch(service);
    for (struct vk_credential_guest *guest = service->guests.first; guest; guest = guest->hh.next) {
        if (generation != service->issuer.generation && service->guests.on_change)
            service->guests.on_change(service->guests.change_ctx, guest->pod);
    }
}

static void poll_ca(void *ctx) {
    struct vk_credentials *service = ctx;

    while (cc_event_wait(&service->has_guests, NULL) == 0) {
        refresh_ca(service);
        if (cc_sleep_ms(VK_ISSUER_RETRY_MS, NULL) != 0)
            return;
    }
}

void vk_credentials_set_clients(struct vk_credentials *service, const struct vk_proxy_client *clients, size_t count) {
    if (service->unsupported || !vk_credential_guests_set(&service->guests, clients, count))
        return;
    if (count > 0)
        cc_event_set(&service->has_guests);
    else
        cc_event_clear(&service->has_guests);
    touch(service);
}

/* --- the port ----------------------------------------------------------------------------------------------------- */

CC_NO_YIELD static void set_listener(void *ctx, vk_credentials_change_fn on_change, void *change_ctx) {
    struct vk_credentials *service = ctx;

    service->guests.on_change = on_change;
    service->guests.change_ctx = change_ctx;
}

CC_NO_YIELD static struct vk_credentials_report report(void *ctx, const char *name, const struct cc_pod *pod) {
    const struct vk_credentials *service = ctx;
    const struct vk_credential_guest *guest = vk_credential_guests_find(&service->guests, name, pod);

    if (service->unsupported)
        return (struct vk_credentials_report){CC_CREDENTIALS_UNSUPPORTED, service->unsupported};
    return guest ? (struct vk_credentials_report){guest->reason, guest->message} : vk_credentials_pending;
}

static int error_of(struct vk_credentials_report now, struct cc_err *err) {
    enum cc_code lasting = cc_credentials_lasting_error(now.reason);

    if (lasting != CC_OK)
        return cc_err_set(err, lasting, "%s", now.message);
    return cc_text_equal(now.reason, CC_CREDENTIALS_READY) ? 0 : cc_err_set(err, CC_UNAVAILABLE, "%s", now.message);
}

CC_YIELDS static int await(void *ctx, const char *name, const struct cc_pod *pod, struct cc_err *err) {
    struct vk_credentials *service = ctx;
    struct vk_credential_guest *guest = vk_credential_guests_find(&service->guests, name, pod);
    uint64_t needed = UINT64_MAX; /* the change that includes the reads */

    if (service->unsupported)
        return error_of(report(service, name, pod), err);
    if (guest)
        vk_credential_guest_request(guest);
    while (cc_sleep_ms(AWAIT_POLL_MS, err) == 0) {
        guest = vk_credential_guests_find(&service->guests, name, pod);
        if (guest && vk_credential_guest_is_read(guest))
            needed = MIN(needed, service->requested);
        if (guest && service->completed >= needed && !cc_text_equal(guest->reason, CC_CREDENTIALS_PENDING))
            return error_of(report(service, name, pod), err);
    }
    return cc_fiber_is_canceled() ? CC_CANCELED : error_of(vk_credentials_pending, err);
}

CC_YIELDS static int roots(void *ctx, struct cc_arena *arena, const char **ret, struct cc_err *err) {
    struct vk_credentials *service = ctx;

    if (service->unsupported)
        return cc_err_set(err, CC_UNSUPPORTED, "%s", service->unsupported);
    if (!service->issuer.ca)
        refresh_ca(service);
    if (!service->issuer.ca)
        return cc_err_set(err, cc_fiber_is_canceled() ? CC_CANCELED : CC_UNAVAILABLE, "%s",
                          cc_text_or(service->issuer.failure.msg, "the node is still reading the CA"));
    *ret = cc_arena_strdup(arena, vk_ca_roots(service->issuer.ca));
    return 0;
}

struct vk_credentials_port vk_credentials_port(struct vk_credentials *service) {
    static const struct vk_credentials_ops ops = {
        .set_listener = set_listener, .report = report, .await = await, .roots = roots};

    return (struct vk_credentials_port){&ops, service};
}

/* --- life --------------------------------------------------------------------------------------------------------- */

static const char *find_unmet_requirement(const struct vk_guest_network_options *settings) {
    char *program cc_cleanup(cc_free_p) = vk_proxy_find_program();

    if (settings->mode == VK_GUEST_NETWORK_OFF)
        return "the node installs no network rules, so guests can forge their addresses; set node.guestNetwork.mode to "
               "Audit or Enforce";
    if (!settings->ca_name)
        return "the node has no CA for credentials; an administrator must add the namespace to the chart value "
               "node.environmentNamespaces, or set VK_EGRESS_CA_SECRET";
    if (!vk_sockets_can_reset())
        return "the host's kernel cannot reset a guest's connections; use one with CONFIG_INET_DIAG_DESTROY";
    if (!vk_failsafe_is_supported())
        return "the host's kernel cannot confine the credential proxy when nftables is flushed; use Linux 5.12 or "
               "later with the module nf_tables, and restart vk-cocoon";
    return program ? NULL : "the node lacks the program haproxy; install it and restart vk-cocoon";
}

struct vk_credentials *vk_credentials_new(struct cc_loop *loop, const struct vk_credentials_options *options) {
    struct vk_credentials *service = CC_NEW(struct vk_credentials);
    const struct vk_guest_network_options *settings = options->settings;

    *service = (struct vk_credentials){
        .options = *options,
        .unsupported = find_unmet_requirement(settings),
        .guests.secrets = vk_secrets_new(loop, options->kube, touch, service),
        .issuer = {.kube = options->kube, .namespace = settings->ca_namespace, .name = settings->ca_name},
        .proxy = {.options = {loop, &settings->credential_headers, touch, service, options->namespaces},
                  .issuer = &service->issuer},
    };
    if (service->unsupported && settings->ca_name)
        cc_log_warn("guests cannot use egress credentials", CC_KV("error", service->unsupported));
    service->reconciler = cc_fiber_start(loop, "credentials", run_reconciler, service);
    service->ca_poller = cc_fiber_start(loop, "credentials CA", poll_ca, service);
    return service;
}

const char *vk_credentials_why_unsupported(const struct vk_credentials *service) {
    return service->unsupported;
}

void vk_credentials_free(struct vk_credentials *service) {
    if (!service)
        return;
    service->guests.on_change = NULL;
    cc_fiber_join_p(&service->reconciler);
    cc_fiber_join_p(&service->ca_poller);
    CC_SHIELD_MS(STOP_MS);

    /* The rules outlive this process, and make the guests' new connections wait for the next one. */
    if (service->proxy.process)
        stop_proxy(service);
    vk_credential_guests_set(&service->guests, NULL, 0);
    vk_secrets_free(service->guests.secrets);
    vk_issuer_done(&service->issuer);
    free(service);
}
