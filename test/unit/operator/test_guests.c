/* Which snapshot an entry of status.guests records for a failover. */
#include "guest/guests.h"
#include "op_harness.h"

#define HEX "000000000000000000000000000000000000000000000000000000000000000"
#define FIRST "1.1 sha256:" HEX "1"
#define SECOND "2.1 sha256:" HEX "2"
#define LOSS(cause, vm_id) "{\"time\":\"2026-01-01T00:00:00Z\",\"cause\":\"" cause "\",\"vmID\":\"" vm_id "\"}"

/* The pod was created to resume FIRST. The entry is of the VM "old". */
static const struct row {
    const char *what, *before, *vm_id, *saved, *loss, *after;
} rows[] = {
    {"the snapshot of a new pod", "", "new", "", "", FIRST},
    {"an entry of an older operator", NULL, "old", "", "", FIRST},
    {"a resume in the same pod", FIRST, "new", SECOND, "", SECOND},
    {"a hibernate that is under way", FIRST, "old", "2.1", "", FIRST},
    {"a resume that no status has shown", FIRST, "new", "2.2", "", ""},
    {"a cold boot", FIRST, "old", "", LOSS("VMStopped", "old"), FIRST},
    {"a cold boot of a VM whose start no status has shown", FIRST, "new", SECOND, LOSS("VMStopped", "new"), "2.1"},
    {"a fresh boot in the same pod", "", "new", "", LOSS("VMGone", "old"), "1.1"},
    {"a VM that vanished before a status showed it", "", "new", SECOND, LOSS("VMGone", "new"), SECOND},
    {"a loss stays", "1.1", "new", "", LOSS("VMGone", "old"), "1.1"},
    {"a hibernate that begins after a loss", "1.1", "old", "2.1", LOSS("VMStopped", "old"), "1.1"},
    {"a loss that is first seen during a hibernate", "", "old", "2.1", LOSS("VMStopped", "old"), "2.0"},
    {"the resume after that hibernate", "2.0", "new", SECOND, LOSS("VMStopped", "old"), SECOND},
    {"a cold boot that is first seen after a resume", "", "new", SECOND, LOSS("VMStopped", "old"), SECOND},
    {"a resume after a loss", "1.1", "new", SECOND, LOSS("VMStopped", "old"), SECOND},
    {"that resume stays", SECOND, "old", SECOND, LOSS("VMStopped", "older"), SECOND},
    {"a loss and a snapshot in unknown order", NULL, "new", SECOND, LOSS("SnapshotGone", ""), "2.1"},
};

START_TEST(guests__snapshot) {
    const struct row *row = &rows[_i];
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *json cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:s, s:{s:s, s:s, s:s, s:s, s:s}}}", "metadata", "name", "demo-0", "uid", "u",
                  "annotations", CC_KEY_MANAGED, "true", CC_KEY_VM_ID, row->vm_id, CC_KEY_RESUME_FROM, FIRST,
                  CC_KEY_SNAPSHOT, row->saved, CC_KEY_STATE_LOSS, row->loss);
    struct cc_object *pod = NULL;
    struct cc_guest_status entry = {.pod_name = "demo-0", .pod_uid = "u", .vm_id = "old", .snapshot = row->before};
    struct op_guests guests = {.items = &entry, .count = 1};
    const struct cc_cocoonset set = {.base.meta.name = "demo"};

    ck_assert_int_eq(cc_pod_resource.decode(json, &pod, NULL), 0);
    struct op_owned_pod owned = {.pod = cc_pod_of(pod)};

    op_guests_refresh(&guests, &set, &(struct op_pods){.items = &owned, .count = 1}, &arena);
    ck_assert_msg(cc_text_equal(guests.items[0].snapshot, row->after), "%s: %s", row->what, guests.items[0].snapshot);
    cc_object_unref(pod);
}
END_TEST

OP_LOOP_MAIN("operator guests", guests__snapshot, rows)
