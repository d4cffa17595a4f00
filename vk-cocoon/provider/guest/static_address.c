#include "provider/guest/static_address.h"

#include "base/alloc.h"
#include "base/buf.h"
#include "provider/publish/events.h"
#include "runtime/sac.h"

#define LIST_ATTEMPTS 60
#define SET_ATTEMPTS 10
#define PAUSE_MS 2000

struct pass {
    struct vk_entry *entry;
    const struct vk_vm *vm;
    bool is_recheck;
    struct vk_sac *sac;
    struct cc_buf reply;
    struct vk_sac_nets *nets; /* big */
    struct cc_err *err;
};

bool vk_static_address_applies(const struct vk_entry *entry) {
    for (size_t i = 0; entry->provider->options.console.ops && i < entry->vm->nic_count; i++) {
        if (entry->vm->nics[i].is_static)
            return true;
    }
    return false;
}

static int fail(const struct pass *pass, const char *reason, int rc) {
    if (!pass->is_recheck && !cc_fiber_is_canceled())
        vk_event_warn(pass->entry->provider, pass->entry->pod, reason, "%s", pass->err->msg);
    return rc;
}

static int list_nets(struct pass *pass) {
    int rc = vk_sac_command(pass->sac, "i", &pass->reply, pass->err);

    if (rc == 0)
        vk_sac_nets_parse(pass->reply.data, pass->nets);
    return rc;
}

/* A network shows up on the console some time after its device did. */
static int enumerate(struct pass *pass) {
    size_t found = 0;

    for (int attempt = 0; attempt < (pass->is_recheck ? 1 : LIST_ATTEMPTS); attempt++) {
        if (attempt > 0 && cc_sleep_ms(PAUSE_MS, pass->err) != 0)
            return CC_CANCELED;
        if (list_nets(pass) != 0)
            continue;
        found = pass->nets->number_count;
        if (found >= pass->vm->nic_count)
            return 0;
    }
    /* Event PostCloneSACEnumFailed (Warning, Pod): A Windows guest's serial console lists too few networks. */
    return fail(
        pass, "PostCloneSACEnumFailed",
        cc_err_set(pass->err, CC_TIMEOUT, "sac enum exhausted: found %zu need %zu", found, pass->vm->nic_count));
}

static int set_one(struct pass *pass, const struct vk_nic *nic, unsigned number) {
    char mask[VK_SAC_MASK_BYTES];

    vk_sac_mask(nic->prefix, mask);
    char *command cc_cleanup(cc_free_p) = cc_xasprintf("i %u %s %s %s", number, nic->ip, mask, nic->gateway);

    for (int attempt = 0; attempt < SET_ATTEMPTS; attempt++) {
        if (attempt > 0 && cc_sleep_ms(PAUSE_MS, pass->err) != 0)
            return CC_CANCELED;
        /* Event PostCloneSACSetFailed (Warning, Pod): A Windows guest's serial console refused an address. */
        if (vk_sac_command(pass->sac, command, &pass->reply, pass->err) != 0)
            return fail(pass, "PostCloneSACSetFailed", cc_err_wrap(pass->err, "net %u", number));
        if (list_nets(pass) == 0 && vk_sac_nets_have(pass->nets, number, nic->ip))
            return 0;
    }
    /* Event PostCloneSACVerifyFailed (Warning, Pod): A Windows guest did not apply its address. */
    return fail(
        pass, "PostCloneSACVerifyFailed",
        cc_err_set(pass->err, CC_TIMEOUT, "sac verify exhausted: net %u ip %s did not take effect", number, nic->ip));
}

static int set_all(struct pass *pass) {
    unsigned numbers[VK_SAC_NETS_MAX];
    int rc = enumerate(pass);

    if (rc != 0)
        return rc;
    /* By position; the lists that come later are for the check only. */
    memcpy(numbers, pass->nets->numbers, sizeof numbers);
    for (size_t i = 0; rc == 0 && i < pass->vm->nic_count; i++) {
        if (pass->vm->nics[i].is_static)
            rc = set_one(pass, &pass->vm->nics[i], numbers[i]);
    }
    return rc;
}

int vk_static_address_set(struct vk_entry *entry, bool is_recheck, struct cc_err *err) {
    const struct vk_provider_options *options = &entry->provider->options;
    struct pass pass = {.entry = entry, .vm = entry->vm, .is_recheck = is_recheck, .err = err};
    char *path cc_cleanup(cc_free_p) =
        cc_xasprintf("%s/run/cloudhypervisor/%s/console.sock", options->root_directory, entry->vm->id);
    int rc = vk_sac_open(&options->console, path, &pass.sac, err);

    /* Event PostCloneSACDialFailed (Warning, Pod): A Windows guest's serial console did not respond. */
    if (rc != 0)
        return fail(&pass, "PostCloneSACDialFailed", rc);
    pass.nets = CC_NEW(struct vk_sac_nets);
    cc_buf_init(&pass.reply, VK_SAC_REPLY_BYTES_MAX);
    rc = set_all(&pass);
    vk_sac_close(pass.sac);
    cc_buf_done(&pass.reply);
    free(pass.nets);
    return rc;
}
