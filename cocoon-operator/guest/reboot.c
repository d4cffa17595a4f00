#include "guest/reboot.h"

#include <string.h>

#include "api/pod_requests.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/epoch.h"

#define MILLICORES 1000

static const char *const STAGES[] = {
    "", "Syncing", "Stopping", "Booting", CC_REBOOT_COMPLETED, CC_REBOOT_REFUSED, CC_REBOOT_FAILED};

/* --- sizes -------------------------------------------------------------------------------------------------------- */

static struct cc_compute resize(struct cc_compute present, const char *quantity) {
    if (!*quantity)
        return present;
    return (struct cc_compute){*present.limit || !*present.request ? quantity : "", *present.request ? quantity : ""};
}

/* Without a limit, a guest's vCPUs are its request, rounded up to at least one. */
static bool shares_cores(struct cc_compute cpu) {
    int64_t requested = cc_amount_of("cpu", cpu.request);

    return *cpu.limit ? requested < cc_amount_of("cpu", cpu.limit) : requested == 0 || requested % MILLICORES != 0;
}

struct op_sizes op_sizes_requested(struct op_sizes present, const struct op_reboot_request *request) {
    struct op_sizes next = {resize(present.cpu, request->cpu), resize(present.memory, request->memory),
                            cc_text_or(request->storage, present.storage), present.mounts};
    int64_t requested = cc_amount_of("cpu", present.cpu.request);

    if (shares_cores(present.cpu) && requested < cc_amount_of("cpu", request->cpu))
        next.cpu = (struct cc_compute){.limit = request->cpu, .request = present.cpu.request};
    return next;
}

/* --- the request -------------------------------------------------------------------------------------------------- */

int op_reboot_request_parse(const char *text, struct cc_arena *arena, struct op_reboot_request *ret,
                            struct cc_err *err) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL, *value;
    const char *key;

    cc_ignore(cc_json_parse(text, strlen(text), CC_REBOOT_REQUEST_BYTES_MAX, &json, NULL), "it then has no id");
    *ret = (struct op_reboot_request){.id = cc_json_text_dup(json, "id", arena),
                                      .uid = cc_json_text_dup(json, "uid", arena),
                                      .generation = cc_json_int(json, "generation", 0),
                                      .cpu = cc_json_text_dup(json, "cpu", arena),
                                      .memory = cc_json_text_dup(json, "memory", arena),
                                      .storage = cc_json_text_dup(json, "storage", arena)};
    if (!cc_name_is_label_value(ret->id) || cc_text_starts_with(ret->id, OP_REBOOT_EDIT_PREFIX))
        ret->id = "";
    if (!*ret->id || !*ret->uid || ret->generation <= 0)
        return cc_err_set(err, CC_INVALID,
                          "the request must be a JSON object of at most %d bytes with the set's uid and generation, "
                          "and an id that is a label value and does not begin with " OP_REBOOT_EDIT_PREFIX,
                          CC_REBOOT_REQUEST_BYTES_MAX);
    json_object_foreach (json, key, value) {
        bool is_size = cc_text_equal(key, "cpu") || cc_text_equal(key, "memory") || cc_text_equal(key, "storage");

        if (is_size && !json_is_null(value) && cc_amount_of(key, cc_json_text(json, key)) == 0)
            return cc_err_set(err, CC_INVALID, "%s must be a string with a positive quantity, such as \"%s\"", key,
                              cc_text_equal(key, "cpu") ? "4" : "16Gi");
        if (!is_size && !cc_text_equal(key, "id") && !cc_text_equal(key, "uid") && !cc_text_equal(key, "generation"))
            return cc_err_set(err, CC_INVALID, "the request has a field other than id, uid, generation and the sizes");
    }
    return 0;
}

/* --- the record --------------------------------------------------------------------------------------------------- */

static int32_t pod_number_of(const json_t *json, const char *key) {
    int64_t number = cc_json_int(json, key, 0);

    return number > 0 && number <= CC_EPOCH_MAX ? (int32_t)number : 0;
}

static struct op_reboot_history history_of(const json_t *json, struct cc_arena *arena) {
    return (struct op_reboot_history){.decided_sizes = cc_json_text_dup(json, "decidedSizes", arena),
                                      .obstacle = cc_json_text_dup(json, "obstacle", arena),
                                      .is_unsupported = cc_json_bool(json, "unsupported"),
                                      .booted_id = cc_json_text_dup(json, "bootedID", arena),
                                      .booted_pod = pod_number_of(json, "bootedPod"),
                                      .resized_pod = pod_number_of(json, "resizedPod"),
                                      .resized_from = cc_json_text_dup(json, "resizedFrom", arena),
                                      .undone_by = cc_json_text_dup(json, "undoneBy", arena),
                                      .undone_sizes = cc_json_text_dup(json, "undoneSizes", arena)};
}

static json_t *encode_history(const struct op_reboot_history *history) {
    json_t *json = json_object();

    cc_json_set_text_nonempty(json, "decidedSizes", history->decided_sizes);
    cc_json_set_text_nonempty(json, "obstacle", history->obstacle);
    if (history->is_unsupported)
        cc_json_set_bool(json, "unsupported", true);
    cc_json_set_text_nonempty(json, "bootedID", history->booted_id);
    if (history->booted_pod > 0)
        cc_json_set_new(json, "bootedPod", json_integer(history->booted_pod));
    if (history->resized_pod > 0)
        cc_json_set_new(json, "resizedPod", json_integer(history->resized_pod));
    cc_json_set_text_nonempty(json, "resizedFrom", history->resized_from);
    cc_json_set_text_nonempty(json, "undoneBy", history->undone_by);
    cc_json_set_text_nonempty(json, "undoneSizes", history->undone_sizes);
    return json;
}

struct op_reboot op_reboot_of(const struct cc_cocoonset *set, struct cc_arena *arena) {
    const char *text = cc_strmap_text(&set->base.meta.annotations, CC_KEY_REBOOT);
    json_t *parsed cc_cleanup(cc_json_decref_p) = NULL;

    if (*text)
        cc_ignore(cc_json_parse(text, strlen(text), OP_REBOOT_RECORD_BYTES_MAX, &parsed, NULL), "it counts as none");
    const json_t *json = cc_text_equal(cc_json_text(parsed, "uid"), set->base.meta.uid) ? parsed : NULL;
    const json_t *previous = cc_json_member(json, "previous");
    struct op_reboot reboot = {.id = cc_json_text_dup(json, "id", arena),
                               .reason = cc_json_text_dup(json, "reason", arena),
                               .message = cc_json_text_dup(json, "message", arena),
                               .generation = cc_json_int(json, "generation", 0),
                               .is_synced = cc_json_bool(json, "synced"),
                               .has_resized = cc_json_bool(json, "resized"),
                               .snapshot = cc_json_text_dup(json, "snapshot", arena),
                               .known_loss = cc_json_text_dup(json, "knownLoss", arena),
                               .undo = cc_json_text_dup(json, "undo", arena),
                               .undo_vm = cc_json_text_dup(json, "undoVM", arena),
                               .history = history_of(cc_json_member(json, "history"), arena)};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(STAGES); i++)
        if (cc_text_equal(cc_json_text(json, "stage"), STAGES[i]))
            reboot.stage = (enum op_reboot_stage)i;
    if (previous || op_reboot_is_active(&reboot))
        reboot.previous = (struct op_sizes){
            {cc_json_text_dup(previous, "cpuLimit", arena), cc_json_text_dup(previous, "cpuRequest", arena)},
            {cc_json_text_dup(previous, "memoryLimit", arena), cc_json_text_dup(previous, "memoryRequest", arena)},
            cc_json_text_dup(previous, "storage", arena),
            cc_json_text_dup(previous, "mounts", arena)};
    /* Release 0.7.0 wrote no history. Its refusal or failure holds for the sizes of that generation. */
    if (previous && !cc_json_member(json, "history") && reboot.stage >= OP_REBOOT_REFUSED && !reboot.has_resized &&
        reboot.generation == set->base.meta.generation) {
        reboot.history.decided_sizes = op_sizes_encode(op_sizes_of_spec(set), arena);
        reboot.history.obstacle = cc_text_or(reboot.message, "its reboot has failed");
    }
    return reboot;
}

const char *op_reboot_encode(const struct op_reboot *reboot, const char *set_uid, struct cc_arena *arena) {
    const struct op_sizes *sizes = &reboot->previous;
    json_t *previous = !sizes->storage ? NULL
                                       : json_pack("{s:s, s:s, s:s, s:s, s:s}", "cpuLimit", sizes->cpu.limit,
                                                   "cpuRequest", sizes->cpu.request, "memoryLimit", sizes->memory.limit,
                                                   "memoryRequest", sizes->memory.request, "storage", sizes->storage);

    if (previous)
        cc_json_set_text_nonempty(previous, "mounts", sizes->mounts);
    json_t *json cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:s, s:s, s:s, s:I, s:s, s:s, s:b, s:b, s:s*, s:o*, s:s*, s:o}", "uid", set_uid, "id", reboot->id, "stage",
        STAGES[reboot->stage], "generation", (json_int_t)reboot->generation, "reason", reboot->reason, "message",
        reboot->message, "synced", reboot->is_synced, "resized", reboot->has_resized, "snapshot", reboot->snapshot,
        "previous", previous, "knownLoss", reboot->known_loss, "history", encode_history(&reboot->history));

    cc_json_set_text_nonempty(json, "undo", reboot->undo);
    cc_json_set_text_nonempty(json, "undoVM", reboot->undo_vm);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(json);

    return cc_arena_strdup(arena, text);
}

bool op_reboot_is_active(const struct op_reboot *reboot) {
    return reboot->stage >= OP_REBOOT_SYNCING && reboot->stage <= OP_REBOOT_BOOTING;
}

bool op_reboot_is_for_edit(const struct op_reboot *reboot) {
    return cc_text_starts_with(reboot->id, OP_REBOOT_EDIT_PREFIX);
}
