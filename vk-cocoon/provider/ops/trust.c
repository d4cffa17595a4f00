#include "provider/ops/trust.h"

#include "base/codec.h"
#include "base/text.h"
#include "provider/publish/credentials.h"
#include "provider/publish/refresh.h"
#include "provider/state/network_rules.h"
#include "runtime/env_file.h"
#include "runtime/guest_calls.h"
#include "runtime/trust_file.h"

#define CALL_MS 10000
#define DIGEST_DIGITS 16

static int port_failure(const struct cc_err *cause, struct cc_err *err) {
    return cc_err_set(err, cc_code_is_transient(cause->code) ? CC_UNAVAILABLE : CC_INVALID, "%s",
                      cc_text_or(cause->msg, cc_code_name(cause->code)));
}

CC_YIELDS static int read_roots(struct vk_op *op, const char **ret, struct cc_err *err) {
    const struct vk_credentials_port *port = &op->provider->options.credentials;
    struct cc_err cause = {0};
    CC_DEADLINE_MS(CALL_MS);

    if (!port->ops)
        return cc_err_set(err, CC_UNSUPPORTED, VK_MESSAGE_NO_CREDENTIALS);
    return port->ops->roots(port->ctx, &op->arena, ret, &cause) == 0 ? 0 : port_failure(&cause, err);
}

CC_YIELDS static int write_roots(struct vk_op *op, const char *roots, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const struct vk_guest_calls *calls = vk_guest_calls_of(op->entry->vm);
    struct vk_exec_options command = {.vm_id = op->vm_id};
    struct cc_err cause = {0};
    int exit_code = 0;
    CC_DEADLINE_MS(CALL_MS);

    calls->trust(&op->arena, &command);
    vk_trust_input(roots, &op->arena, &command);
    if (runtime->ops->exec(runtime->ctx, &command, NULL, &exit_code, &cause) != 0)
        cc_err_set(err, CC_UNAVAILABLE, "cocoon vm exec: %s; check that the guest's agent runs",
                   cc_code_name(cause.code));
    else if (exit_code == 0)
        return 0;
    else if (exit_code == VK_GUEST_EXIT_USAGE && calls->has_guest_program)
        cc_err_set(err, CC_UNSUPPORTED,
                   "the guest still runs the cocoon-guest of release 0.4.0; copy its files to a new set that boots "
                   "from the image, or remove the credential");
    else if (exit_code == VK_ENV_EXIT_NOT_WRITTEN)
        cc_err_set(err, CC_IO, "the guest could not change its roots; check that /etc is writable and has free space%s",
                   calls->has_guest_program ? "" : ", and that the image has sed");
    else
        cc_err_set(err, CC_UNAVAILABLE, "cocoon vm exec: exit code %d; check that the guest's agent runs%s", exit_code,
                   calls->has_guest_program ? "" : ", and that the image has sh");
    return cc_err_wrap(err, "install the egress CA in vm %s", op->spec.vm_name);
}

static const char *digest_of(const char *roots, struct cc_arena *arena) {
    char digest[CC_SHA256_HEX_BYTES];

    cc_sha256_hex_of(roots, strlen(roots), digest);
    return cc_arena_strndup(arena, digest, DIGEST_DIGITS);
}

int vk_trust_install(struct vk_op *op, struct cc_env_report *report, struct cc_err *err) {
    const char *roots = "";
    int rc = read_roots(op, &roots, err);

    /* The guest keeps what it has, and the port announces the roots once it has read them. */
    if (rc != 0 && *report->ca)
        return rc;
    const char *digest = rc == 0 ? digest_of(roots, &op->arena) : "";

    /* After a failure, the guest may have either version of the roots. */
    if (rc == 0 && (*report->ca_problem || !cc_text_equal(report->ca, digest)))
        rc = write_roots(op, roots, err);
    if (rc == 0)
        report->ca = digest;
    report->ca_problem = rc == 0 ? "" : cc_arena_strdup(&op->arena, err->msg);
    return rc;
}

int vk_trust_await_proxy(struct vk_op *op, struct cc_err *err) {
    const struct vk_credentials_port *port = &op->provider->options.credentials;
    struct cc_err cause = {0};
    CC_DEADLINE_MS(CALL_MS);

    vk_entry_attach_rules(op->entry);
    return port->ops->await(port->ctx, op->spec.vm_name, op->pod, &cause) == 0 ? 0 : port_failure(&cause, err);
}

static void note_change(void *provider, const struct cc_pod *pod) {
    struct vk_entry *entry = vk_entry_find(provider, pod->base.meta.namespace, pod->base.meta.name);

    if (!entry || !vk_entry_is(entry, pod->base.meta.uid))
        return;
    vk_refresh(entry);
    vk_inbox_post(entry, VK_ON_ENVIRONMENT);
}

void vk_trust_watch(struct vk_provider *provider) {
    const struct vk_credentials_port *port = &provider->options.credentials;

    if (!port->ops)
        return;
    port->ops->set_listener(port->ctx, note_change, provider);
    /* The roots may have changed while no process ran. */
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        if (entry->pod && vk_pod_names_credential(entry->pod))
            note_change(provider, entry->pod);
}

void vk_trust_unwatch(struct vk_provider *provider) {
    const struct vk_credentials_port *port = &provider->options.credentials;

    if (port->ops)
        port->ops->set_listener(port->ctx, NULL, NULL);
}
