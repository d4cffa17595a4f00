#include "cocoonset/memory/failover_last.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/failover_check.h"
#include "cocoonset/memory/failover_resume.h"
#include "cocoonset/memory/failover_turns.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/pass/snapshots.h"
#include "oci/kept_tags.h"
#include "oci/reference.h"

/* *err has the damage. A registry refuses the tag if a blob is missing. */
CC_YIELDS static int keep_copy(struct op_pass *pass, const char *vm_name, const char *digest, struct cc_err *err) {
    const char *damage = cc_arena_strdup(&pass->arena, err->msg), *tag = NULL;
    int rc = cc_snapshot_keep(op_pass_registry(pass), vm_name, digest, &pass->arena, &tag, err);

    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_STATE_DAMAGED,
                      "the state that the failover of %s was to resume is damaged, so it does not become :latest%s: %s",
                      vm_name, tag ? cc_arena_printf(&pass->arena, ", and is kept as %s:%s", vm_name, tag) : "",
                      damage);
    return rc;
}

/* The deletion does not load the guests. The entry is stored only with the result, so each attempt begins alike. */
CC_YIELDS static int repeat_failover(struct op_pass *pass, const char *vm_name, const struct op_stored *copy,
                                     struct cc_err *err) {
    int rc = op_snapshots_list_checkpoints(pass, err);

    op_guests_load(pass->set, &pass->set->status, &pass->pods, &pass->record, &pass->arena, &pass->guests);
    for (size_t i = 0; i < pass->guests.count && rc == 0; i++) {
        struct cc_guest_status *guest = &pass->guests.items[i];
        json_t *entry cc_cleanup(cc_json_decref_p) = op_failover_entry_in(copy, guest->vm_id);

        if (!entry || !cc_text_equal(op_pass_vm_name(pass, guest->pod_name), vm_name))
            continue;
        op_failover_mark_lost(pass, guest, entry);
        rc = op_failover_replace(pass, guest->pod_name, copy, err);
        break;
    }
    pass->guests = (struct op_guests){0};
    return rc;
}

int op_failover_check_last(struct op_pass *pass, const char *vm_name, struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, vm_name);
    struct op_stored copy cc_cleanup(op_stored_done) = {0};
    char digest[CC_DIGEST_BYTES];
    bool is_present = false;
    int rc = op_stored_read(of.registry, vm_name, CC_TAG_HIBERNATE, &copy, err);

    if (rc != 0 || !*op_stored_annotation(&copy, OP_ANNOTATION_UNREAD_FOR))
        return rc;
    rc = op_failover_read_back(pass, vm_name, &copy, err);
    if (!cc_snapshot_is_unusable(rc, err))
        return rc;
    rc = keep_copy(pass, vm_name, copy.digest, err);
    if (rc == 0)
        rc = repeat_failover(pass, vm_name, &copy, err);
    if (rc == 0)
        rc = cc_registry_describe(of.registry, vm_name, CC_TAG_HIBERNATE, &pass->arena, &is_present,
                                  &(struct cc_strmap){0}, digest, err);
    of.only_digest = copy.digest;
    if (rc == 0)
        rc = is_present && cc_text_equal(digest, copy.digest) ? op_collect_guest(&of, err) : 0;
    op_garbage_report(pass, &of);
    return rc != 0
               ? rc
               : cc_err_set(err, CC_UNAVAILABLE, "a damaged state of %s was skipped; the deletion continues", vm_name);
}
