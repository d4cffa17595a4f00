#include "provider/monitor/probe.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/text.h"
#include "provider/guest/guest.h"
#include "provider/host/address.h"
#include "provider/monitor/ping.h"
#include "provider/publish/refresh.h"
#include "provider/state/inbox.h"
#include "provider/state/network_rules.h"
#include "provider/state/tasks.h"
#include "provider/host/address_owner.h"

#define PROBE_MS 3000
#define FIRST_INTERVAL_NS (100 * CC_NS_PER_MS)
#define LONGEST_INTERVAL_NS (1000 * CC_NS_PER_MS)
#define READY_INTERVAL_NS (5000 * CC_NS_PER_MS)
#define FAILURES_TO_FLIP 3
/* On the wire at most, with an ARP exchange; for TCP also with a short banner. */
#define PING_BYTES 400
#define TCP_PROBE_BYTES 1000
#define SILENT_CHECK_MS 60000

struct outcome {
    bool ready, gone, is_unmet;
    bool has_no_address; /* needs no confirmation: the one that it had may be another pod's by now */
    char message[sizeof(((struct vk_probe *)NULL)->message)];
};

static int probe_guest(struct vk_entry *entry, const struct vk_guest_type *type, const char *ip, const char *port_text,
                       struct outcome *ret, struct cc_err *err) {
    const struct vk_network *network = &entry->provider->options.network;
    int32_t port = 0;
    int rc;

    if (cc_text_is_empty(port_text) && type->probe) {
        rc = type->probe(network, ip, err);
        snprintf(ret->message, sizeof ret->message, rc == 0 ? "%s ok" : "%s probe: %.150s", type->probe_name, err->msg);
        return rc;
    }
    if (cc_text_is_empty(port_text)) {
        rc = vk_ping_guest(entry, ip, err);
        snprintf(ret->message, sizeof ret->message, rc == 0 ? "ping ok" : "ping failed: %.150s", err->msg);
        return rc;
    }
    if (!cc_parse_int32(port_text, 1, 65535, &port))
        rc = cc_err_set(err, CC_INVALID, "port must be 1..65535");
    else
        rc = network->ops->tcp_connect(network->ctx, ip, port, err);
    if (rc == 0)
        snprintf(ret->message, sizeof ret->message, "tcp ok");
    else
        snprintf(ret->message, sizeof ret->message, "tcp probe %.20s: %.150s", port_text, err->msg);
    return rc;
}

/* While the address of a static toolbox is refused, its pod has none. */
static int check_static_address(struct vk_entry *entry, struct cc_err *err) {
    const struct vk_vm *vm = vk_vm_ref(entry->vm);
    int rc = vk_address_check(entry->provider, entry->namespace, vm->ip, VK_ADDRESS_PROBE_AGE_MS, err);
    const char *shown = rc == 0 ? vm->ip : "";

    if (entry->vm != vm) {
        rc = cc_err_set(err, CC_CANCELED, "the pod was deleted");
    } else if ((rc == 0 || rc == CC_DENIED) && !cc_text_equal(vk_address_known(entry), shown)) {
        vk_address_remember(entry, shown);
        vk_refresh(entry);
    }
    vk_vm_unref(vm);
    return rc;
}

/* False when cancelled. */
static bool probe_once(struct vk_entry *entry, struct outcome *ret) {
    struct cc_mono start = cc_now_mono();
    struct cc_err err = {0};
    CC_DEADLINE_MS(PROBE_MS);

    *ret = (struct outcome){.gone = !entry->vm, .message = "vm gone"};
    if (!entry->vm)
        return true;
    if (!cc_pod_is_managed(entry->pod) && check_static_address(entry, &err) != 0) {
        ret->has_no_address = err.code == CC_DENIED;
        snprintf(ret->message, sizeof ret->message, "%.199s", err.msg);
        return err.code != CC_CANCELED;
    }
    const struct vk_guest_type *type = vk_guest_type_of(entry->pod, entry->vm);
    const char *unmet = type->unmet ? type->unmet(entry) : NULL;
    /* Copies: the worker may replace the pod and the VM while the probe waits. */
    char *port cc_cleanup(cc_free_p) = cc_xstrdup(vk_entry_annotation(entry, CC_KEY_PROBE_PORT));
    char *ip cc_cleanup(cc_free_p) = cc_xstrdup(vk_address_of(entry));
    const struct vk_isolation *isolation = vk_entry_isolation(entry);

    if (isolation && !unmet)
        isolation->ops->await_address(isolation->ctx, entry->vm->name, ip);
    ret->is_unmet = unmet != NULL;
    ret->has_no_address = !unmet && !*ip;
    if (unmet || !*ip)
        snprintf(ret->message, sizeof ret->message, "%s",
                 unmet ? unmet : cc_text_or(type->no_address_message, "waiting for dhcp lease"));
    else
        ret->ready = probe_guest(entry, type, ip, port, ret, &err) == 0;
    entry->activity.probe_bytes += *port ? TCP_PROBE_BYTES : PING_BYTES;
    if (err.code != CC_CANCELED)
        vk_observe_since(entry->provider->metrics.probe_seconds, start, entry->namespace);
    return err.code != CC_CANCELED;
}

/* Takes the result in; true when the debounced readiness flipped. */
static bool judge(struct vk_probe *probe, const struct outcome *outcome) {
    bool was_ready = probe->result == VK_PROBE_READY;

    if (outcome->ready) {
        probe->failures = 0;
        probe->result = VK_PROBE_READY;
        probe->interval_ns = READY_INTERVAL_NS;
    } else {
        probe->failures++;
        if (was_ready && !outcome->gone && !outcome->has_no_address && probe->failures < FAILURES_TO_FLIP)
            return false; /* nobody sees a result that is not confirmed */
        probe->result = outcome->has_no_address ? VK_PROBE_NO_ADDRESS : VK_PROBE_SILENT;
        probe->interval_ns = was_ready || probe->interval_ns == 0 ? FIRST_INTERVAL_NS : probe->interval_ns * 3 / 2;
        if (probe->interval_ns > LONGEST_INTERVAL_NS)
            probe->interval_ns = LONGEST_INTERVAL_NS;
    }
    snprintf(probe->message, sizeof probe->message, "%s", outcome->message);
    return was_ready != outcome->ready;
}

struct prober {
    struct vk_entry *entry; /* pinned */
    unsigned serial;
    struct cc_mono check_due; /* of a guest that stays silent */
};

static void prober_free(void *argument) {
    struct prober *prober = argument;

    if (prober->entry->probe.serial == prober->serial)
        prober->entry->probe.active = false;
    vk_entry_unpin(prober->entry);
    free(prober);
}

/* A guest that falls silent may be one whose VM stopped while the stream of events hangs or lags. */
static void report_silence(struct prober *prober, bool is_urgent) {
    struct cc_mono now = cc_now_mono();
    bool is_due =
        is_urgent || (prober->entry->probe.result != VK_PROBE_READY && !cc_mono_is_before(now, prober->check_due));

    if (is_due && !vk_inbox_expects(prober->entry, VK_ON_RECHECK))
        vk_inbox_post(prober->entry, VK_ON_VM_SILENT);
    if (is_due || prober->entry->probe.result == VK_PROBE_READY)
        prober->check_due = cc_mono_add_ms(now, SILENT_CHECK_MS);
}

/* False when this prober is to end. */
CC_YIELDS static bool await_turn(const struct prober *prober) {
    struct vk_entry *entry = prober->entry;
    struct cc_scope interval cc_cleanup(cc_scope_close);

    cc_scope_open(&interval, 0, false);
    interval.deadline = (struct cc_mono){cc_now_mono().ns + entry->probe.interval_ns};
    if (cc_event_wait(&entry->is_probe_due, NULL) == CC_CANCELED || entry->probe.serial != prober->serial)
        return false;
    cc_event_clear(&entry->is_probe_due);
    return true;
}

static void run(void *argument) {
    struct prober *prober = argument;
    struct vk_entry *entry = prober->entry;
    struct vk_probe *probe = &entry->probe;
    struct outcome outcome;

    while (await_turn(prober) && probe_once(entry, &outcome) && probe->serial == prober->serial) {
        bool is_flip = judge(probe, &outcome);

        if (is_flip)
            vk_refresh(entry);
        if (outcome.gone)
            return;
        if (is_flip && entry->state.step == VK_STEP_PROBE)
            vk_inbox_post(entry, VK_ON_STEP);
        report_silence(prober, outcome.is_unmet || (is_flip && probe->result != VK_PROBE_READY));
    }
}

static bool awaits_rules(struct vk_entry *entry) {
    const struct vk_isolation *isolation = vk_entry_isolation(entry);

    return isolation && entry->vm &&
           isolation->ops->is_address_pending(isolation->ctx, entry->vm->name, vk_address_of(entry));
}

void vk_probe_start(struct vk_entry *entry) {
    struct vk_probe *probe = &entry->probe;
    unsigned serial = probe->serial + 1;
    struct outcome outcome = {0};

    if (!entry->pod || cc_object_is_deleting(&entry->pod->base.meta))
        return;
    *probe = (struct vk_probe){.active = true, .serial = serial};
    /* Until its setup a clone has its source's address, so the worker would wait for the probe's timeout. The end of
     * the setup brings the probe forward. Nor does the worker wait for the network rules. */
    if (entry->vm && entry->state.setup == VK_SETUP_PENDING && vk_clone_needs_setup(entry->pod, entry->vm)) {
        probe->interval_ns = PROBE_MS * CC_NS_PER_MS;
        cc_event_clear(&entry->is_probe_due);
    } else if (!awaits_rules(entry)) {
        if (!probe_once(entry, &outcome) || probe->serial != serial)
            return;
        cc_ignore(judge(probe, &outcome), "the first result is not a flip");
    }
    struct prober *prober = CC_NEW(struct prober);

    *prober = (struct prober){vk_entry_pin(entry), serial, cc_mono_add_ms(cc_now_mono(), SILENT_CHECK_MS)};
    report_silence(prober, outcome.is_unmet);
    vk_task_start(entry->provider, "pod probe", run, prober, prober_free);
}

void vk_probe_refresh(struct vk_entry *entry) {
    struct vk_probe *probe = &entry->probe;
    struct outcome outcome;

    if (probe->active && probe->result != VK_PROBE_READY && probe_once(entry, &outcome) && outcome.ready)
        cc_ignore(judge(probe, &outcome), "the caller publishes the status");
}

void vk_probe_now(struct vk_entry *entry) {
    entry->probe.interval_ns = 0;
    cc_event_set(&entry->is_probe_due);
}

void vk_probe_stop(struct vk_entry *entry) {
    entry->probe = (struct vk_probe){.serial = entry->probe.serial + 1};
}
