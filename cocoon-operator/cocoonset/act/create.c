#include "cocoonset/act/create.h"

#include "api/node.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/act/placement.h"
#include "cocoonset/act/pod_size.h"
#include "cocoonset/act/pod_sync.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/late_writes.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/ownership.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/new_guests.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/starting_pods.h"
#include "cocoonset/pass/status_writes.h"
#include "meta/encryption_mode.h"
#include "meta/pod_factory.h"
#include "meta/host_fitness.h"
#include "meta/local_capture.h"
#include "meta/mounts.h"
#include "meta/platform.h"
#include "meta/pod_network.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "plan/edit.h"
#include "plan/status.h"

#define REFUSED_RETRY_MS 30000 /* nothing tells the operator when a quota has space again */

struct job {
    struct op_pass *pass;
    struct op_creation *item;
    const char *vm_name;
    json_t *pod;
    struct cc_resources resources; /* those that the pod was built from */
    json_t *starting;              /* starting_pods.h; shared by all jobs */
    const struct op_tag *snapshot; /* that it resumes; NULL = none, or no registry */
    enum op_memory_stage stage;    /* before this */
    bool is_prepared;
    bool is_in_doubt; /* its create has failed, but a pod may exist */
    struct cc_err failure;
};

static json_t *annotations_of(json_t *pod) {
    return cc_json_path(pod, "metadata", "annotations", NULL);
}

static bool is_main(const struct job *job) {
    return !job->item->toolbox && job->item->slot == 0;
}

/* The reboot's record names the snapshot whose disk is to boot, so a later snapshot of that guest is resumed as
 * usual. */
static bool boots_disk(const struct job *job) {
    const struct op_reboot *reboot = &job->pass->reboot;
    return is_main(job) && job->snapshot && reboot->stage == OP_REBOOT_BOOTING &&
           cc_text_equal(job->snapshot->id.digest, reboot->snapshot);
}

/* --- the pod ------------------------------------------------------------------------------------------------------ */

/* Without a registry only the set's records tell. */
static bool resumes(const struct job *job) {
    const struct cc_guest_status *guest = op_guests_find(&job->pass->guests, job->item->pod_name);

    return op_pass_registry(job->pass) ? job->snapshot != NULL : guest && guest->hibernated;
}

/* A pod has the size of its guest: that of the guest that it resumes, or of the main agent that it forks. */
static struct cc_vm_options options_of(const struct job *job) {
    struct op_pass *pass = job->pass;
    const struct cc_vm_options *stated = job->item->toolbox ? &job->item->toolbox->vm : &pass->set->agent.vm;
    struct op_view view = op_pass_view(pass);

    if (resumes(job)) {
        struct cc_vm_options kept = op_options_of_kept_guest(&view, job->item->pod_name, stated, &pass->arena);

        return boots_disk(job) ? op_options_with_sizes(&kept, op_sizes_of_options(stated), &pass->arena) : kept;
    }
    if (job->item->toolbox || is_main(job) || !cc_pod_has_size_drift(pass->set, NULL, 0, pass->pods.main->pod))
        return *stated;
    return op_options_with_sizes(stated, op_sizes_of_pod(pass->pods.main->pod, &pass->arena), &pass->arena);
}

/* Without a registry a hibernated main has its only snapshot on its last node, which wins over spec.nodeName. */
static int build(struct job *job, struct cc_err *err) {
    const struct op_pass *pass = job->pass;
    const char *last_node = op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE);
    struct cc_cocoonset set = *pass->set;
    struct cc_vm_options vm = options_of(job);
    struct cc_pod_build_options options = {0};

    job->resources = vm.resources;
    json_decref(cc_take(job->pod));
    if (job->item->toolbox) {
        struct cc_toolbox_spec toolbox = *job->item->toolbox;

        toolbox.vm = vm;
        return cc_build_toolbox_pod(&set, &toolbox, false, &job->pod, err);
    }
    set.agent.vm = vm;
    if (!is_main(job))
        options = (struct cc_pod_build_options){.main_vm_name = cc_pod_annotation(pass->pods.main->pod, CC_KEY_VM_NAME),
                                                .main_node = pass->pods.main->pod->node_name};
    else if (!op_pass_registry(pass) && *last_node)
        set.node_name = last_node;
    return cc_build_agent_pod(&set, job->item->slot, &options, &job->pod, err);
}

static bool is_cordoned(const struct op_pass *pass, const char *node_name) {
    struct cc_cache *nodes = pass->controller->options.virtual_nodes;
    const struct cc_object *node = nodes ? cc_cache_get(nodes, "", node_name) : NULL;
    bool is_unschedulable = node && cc_node_of(node)->unschedulable;

    cc_object_unref(node);
    return is_unschedulable;
}

/* A sub-agent is bound to the node of its main past the scheduler. After an eviction that node may be cordoned or full,
 * and it may lack the keys of the snapshot. Without a registry a guest can resume on one node only.
 * A fork that may run anywhere prefers the node that captured its snapshot, and a drained guest the node that has its
 * draft. */
static void place(const struct job *job, const struct cc_guest_status *guest) {
    struct op_pass *pass = job->pass;
    json_t *spec = json_object_get(job->pod, "spec");
    const char *bound = cc_json_text(spec, "nodeName"),
               *last_node = op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE);
    bool needs_keys = job->snapshot && job->snapshot->is_encrypted;
    bool has_keys = pass->pods.main && cc_strmap_has(&pass->pods.main->pod->node_selector, CC_KEY_SNAPSHOT_ENCRYPTION);
    /* A sub-agent that is drained before its main cannot stay with it. */
    bool is_free = bound ? is_cordoned(pass, bound) : !json_object_get(spec, "affinity");

    if (is_free && job->snapshot && *job->snapshot->evicted_pod &&
        cc_name_is_dns1123_subdomain(job->snapshot->drafted_on))
        cc_pod_place(job->pod, NULL, job->snapshot->drafted_on);
    else if (is_free && boots_disk(job) && guest && !cc_text_is_empty(guest->node_name))
        cc_pod_place(job->pod, NULL, guest->node_name); /* it has the snapshot, and the images of new mounts */
    else if (cc_text_equal(job->item->phase, OP_PHASE_WAKING) && *last_node)
        cc_pod_place(job->pod, NULL, last_node);
    else if (bound && job->snapshot && (*job->snapshot->evicted_pod || (needs_keys && !has_keys)))
        cc_pod_place(job->pod, NULL, cc_arena_strdup(&pass->arena, bound));
    else if (!op_pass_registry(pass) && !is_main(job) && guest && guest->hibernated &&
             !cc_text_is_empty(guest->node_name) && !cc_text_equal(guest->node_name, bound) &&
             op_reclaim_needs_restore(&pass->record, job->vm_name))
        cc_pod_place(job->pod, guest->node_name, NULL);
    else if (!bound && !json_object_get(spec, "affinity") && job->snapshot && *job->snapshot->copied_from &&
             *job->snapshot->captured_on)
        cc_pod_place(job->pod, NULL, job->snapshot->captured_on);
    if (needs_keys || pass->controller->options.requires_encryption)
        cc_json_set_text(json_object_get(spec, "nodeSelector"), CC_KEY_SNAPSHOT_ENCRYPTION, "true");
    if (pass->controller->options.requires_firewall)
        cc_pod_require_firewall(job->pod);
}

/* A later request could come after the node has resumed the guest. A snapshot without an epoch, as older releases
 * stored it, is resumed and saved again. */
static void keep_hibernated(const struct job *job) {
    const struct cc_cocoonset *set = job->pass->set;

    if (!cc_cocoonset_is_suspended(set) || !job->snapshot || job->snapshot->id.epoch.pod == 0)
        return;
    cc_json_set_text(annotations_of(job->pod), CC_KEY_HIBERNATE, "true");
    if (cc_cocoonset_is_idle_suspended(set))
        cc_json_set_text(annotations_of(job->pod), CC_KEY_HIBERNATE_IF_IDLE, "true");
}

/* A guest whose spec has never listed mounts keeps those of its snapshot, as a clone does. */
static void order_boot(const struct job *job) {
    struct op_pass *pass = job->pass;
    json_t *selector = cc_json_path(job->pod, "spec", "nodeSelector", NULL);
    const char *mounts = pass->set->agent.vm.mounts;
    struct cc_strlist traits = cc_platform_parse(job->snapshot->platform, &pass->arena);
    bool states_mounts = !cc_text_is_empty(mounts) || !cc_text_is_empty(pass->reboot.previous.mounts);

    cc_json_set_text(annotations_of(job->pod), CC_KEY_BOOT_FROM, job->snapshot->id.digest);
    cc_json_set_text(selector, CC_KEY_BOOTS_DISKS, "true");
    if (states_mounts)
        cc_json_set_text(annotations_of(job->pod), CC_KEY_BOOT_MOUNTS, cc_text_or(mounts, "[]"));
    if (states_mounts || cc_strlist_has(&traits, CC_TRAIT_MOUNTS))
        cc_json_set_text(selector, CC_KEY_MOUNTS_IMAGES, "true");
    if (cc_strlist_has(&traits, CC_TRAIT_SPLIT_IMAGES))
        cc_json_set_text(selector, CC_TRAIT_LABEL_PREFIX CC_TRAIT_SPLIT_IMAGES, "true");
}

/* A node restores an unmarked main or toolbox if it finds a snapshot, but boots it fresh should the registry deny the
 * tag for a moment; and it refuses to fork over one. Only the node sees whether an unmarked pod finds its snapshot. */
static void mark(struct job *job) {
    struct op_pass *pass = job->pass;
    const char *pod_name = job->item->pod_name;
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);
    json_t *annotations = annotations_of(job->pod);
    bool forks = cc_json_text(annotations, CC_KEY_FORK_FROM) != NULL,
         is_recorded = op_reclaim_has(&pass->record, job->vm_name);

    if (job->snapshot ? forks || is_recorded || job->item->phase || cc_cocoonset_is_suspended(pass->set) ||
                            *job->snapshot->evicted_pod || op_pass_hold(pass, pod_name).has_snapshot
                      : forks && op_reclaim_needs_restore(&pass->record, job->vm_name))
        cc_json_set_text(annotations, CC_KEY_RESTORE, "true");
    else if (job->snapshot)
        cc_json_set_text(annotations, CC_KEY_EXPECTS_SNAPSHOT, "true");
    else if (!op_pass_registry(pass) && guest && guest->hibernated && !forks)
        cc_json_set_text(annotations, CC_KEY_EXPECTS_SNAPSHOT, cc_text_or(guest->node_name, "true"));
    /* So that the snapshot is deleted later, also if its CocoonHibernation goes meanwhile. */
    if (job->snapshot && !is_recorded)
        op_pass_record(pass, job->vm_name, forks ? OP_VM_ON_POD_GONE : OP_VM_ON_SNAPSHOT);
    keep_hibernated(job);
    place(job, guest);
    op_avoid_full_nodes(pass, job->snapshot, job->pod);
    if (boots_disk(job))
        order_boot(job);
    else
        op_place_by_platform(pass, job->snapshot, job->pod);
    op_late_create_annotate(pass, annotations);
    op_owner_metadata(pass, NULL, json_object_get(job->pod, "metadata"));
    op_memory_annotate_new(pass, pod_name, job->snapshot, json_object_get(job->pod, "metadata"));
    job->stage = op_record_get(&pass->memories, pod_name).stage;
    if (job->snapshot && job->stage < OP_MEMORY_CREATING)
        op_record_set_stage(&pass->memories, pod_name, OP_MEMORY_CREATING);
}

/* --- its memory --------------------------------------------------------------------------------------------------- */

/* False for a guest that resumes, and for the replacement of one that is lost or deleted. An edit of the image asks for
 * a new guest, and a sub-agent cannot get that image from a main agent whose own edit waits. */
static bool starts_new_guest(const struct job *job, const struct op_choice *choice) {
    const struct op_pass *pass = job->pass;

    if (choice->source == OP_SOURCE_OTHER_IMAGE)
        return true;
    if (choice->source < OP_SOURCE_TAG_DELETED && choice->stored->is_present)
        return false;
    return !op_slot_has_had_guest(pass, job->item->pod_name) ||
           (!job->item->toolbox && !is_main(job) && op_drift_of(pass->set, pass->pods.main, NULL) == CC_DRIFT_VM);
}

CC_YIELDS static int choose_source(struct job *job, struct cc_err *err) {
    struct op_pass *pass = job->pass;
    const char *pod_name = job->item->pod_name;
    struct op_source_facts facts = {.image = cc_text_or(cc_json_text(annotations_of(job->pod), CC_KEY_IMAGE), "")};
    struct op_choice choice;
    /* The copy for a failover or rollback that has since been given up may still become its tag. */
    bool may_get_tag = op_reclaim_has(&pass->record, job->vm_name) && op_late_copies_are_pending(pass);
    int rc = op_memory_choose(pass, pod_name, job->vm_name, facts, &choice, err);
    if (rc != 0)
        return cc_err_wrap(err, "read the snapshot of %s", job->vm_name);
    if (may_get_tag && !choice.stored->is_present)
        return cc_err_set(err, CC_UNAVAILABLE, "a write to %s:hibernate may still reach the registry; it is retried",
                          job->vm_name);
    job->is_prepared = !op_report_foreign_tag(pass, pod_name, job->vm_name, choice.stored) &&
                       !(starts_new_guest(job, &choice) && op_new_guest_is_refused(pass));
    if (!job->is_prepared)
        return 0;
    if (choice.source >= OP_SOURCE_TAG_DELETED)
        rc = op_collect_discarded(pass, pod_name, facts.image, &choice, &job->is_prepared, err);
    else if (choice.stored->is_present)
        job->snapshot = choice.stored;
    else if (op_memory_is_on(pass) && op_reclaim_has(&pass->record, job->vm_name)) /* its node has deleted the tag */
        rc = op_collect_earlier_pins(pass, pod_name, job->vm_name, op_record_get(&pass->memories, pod_name).id.digest,
                                     err);
    if (rc == 0 && choice.source < OP_SOURCE_TAG_DELETED && !job->snapshot)
        rc = op_loss_expect_fresh_boot(pass, pod_name, job->vm_name, err);
    job->is_prepared &= rc == 0;
    /* Should the tag turn up again, it is not this new guest that may have it deleted. */
    if (job->is_prepared && !job->snapshot) {
        op_pass_record(pass, job->vm_name, OP_VM_ON_TAG_GONE);
        job->item->phase = NULL;
    }
    return rc;
}

/* The mark keeps a node that does not know the capture from booting the pod. */
CC_YIELDS static int use_capture(struct job *job, struct cc_err *err) {
    struct op_pass *pass = job->pass;
    const struct cc_cocoonsnapshot_status *status = job->item->capture;
    const struct op_tag guest = {.size = cc_guest_size_parse(status->local.size)};
    const struct cc_capture_ref ref = {status->tag, status->local.id, status->members[0].vm_name};
    int rc = op_pod_size_apply(pass, &job->resources, &guest, job->pod, err);

    if (rc != 0)
        return rc;
    mark(job);
    cc_json_set_text(annotations_of(job->pod), CC_KEY_RESTORE, "true");
    cc_json_set_text(annotations_of(job->pod), CC_KEY_FROM_CAPTURE, cc_capture_ref_encode(ref, &pass->arena));
    cc_pod_place(job->pod, status->local.node_name, NULL);
    if (status->local.is_encrypted)
        cc_json_set_text(cc_json_path(job->pod, "spec", "nodeSelector", NULL), CC_KEY_SNAPSHOT_ENCRYPTION, "true");
    job->is_prepared = true;
    return 0;
}

/* A guest that boots its disk gets what the spec states, and keeps the rest of its size. */
CC_YIELDS static int apply_size(struct job *job, struct cc_err *err) {
    struct op_pass *pass = job->pass;
    struct op_sizes stated = op_sizes_of_spec(pass->set);

    /* The pod was built before its snapshot was known. */
    if (job->snapshot) {
        if (build(job, err) != 0)
            return err->code;
        cc_json_set_text(annotations_of(job->pod), CC_KEY_VM_NAME, job->vm_name);
    }
    if (!boots_disk(job))
        return op_pod_size_apply(pass, &job->resources, job->snapshot, job->pod, err);
    struct op_tag guest = *job->snapshot;

    if (*stated.memory.limit || *stated.memory.request)
        guest.size.memory_bytes = 0;
    if (*stated.cpu.limit || *stated.cpu.request)
        guest.size.cpus = 0;
    return op_pod_size_apply(pass, &job->resources, &guest, job->pod, err);
}

CC_YIELDS static int prepare(void *arg, struct cc_err *err CC_UNUSED) {
    struct job *job = arg;
    struct op_pass *pass = job->pass;
    const struct op_creation *item = job->item;
    bool is_managed = !item->toolbox || !cc_toolbox_is_static(item->toolbox);

    job->failure.code = build(job, &job->failure);
    if (job->failure.code == 0 && cc_strlist_has(&pass->postponed_pods, item->pod_name))
        job->failure = pass->discard_failure;
    /* Until the old pod is gone its guest may still be hibernated, and a pod that was built without that snapshot
     * would be refused over it for good. */
    if (job->failure.code != 0 || op_pass_is_pod_terminating(pass, item->pod_name) ||
        cc_strlist_has(&pass->postponed_pods, item->pod_name))
        return 0;
    if (is_managed && op_late_create_is_pending(pass, item->pod_name, job->vm_name))
        return 0;
    cc_json_set_text(annotations_of(job->pod), CC_KEY_VM_NAME, job->vm_name);
    if (item->capture) {
        job->failure.code = use_capture(job, &job->failure);
        return 0;
    }
    /* A static toolbox needs no VM. */
    if (!is_managed)
        cc_json_append_new(cc_json_path(job->pod, "spec", "tolerations", NULL),
                           json_pack("{s:s, s:s}", "key", CC_KEY_HOST_NOT_READY, "operator", "Exists"));
    job->is_prepared = !is_managed || !op_pass_registry(pass);
    if (!job->is_prepared)
        job->failure.code = choose_source(job, &job->failure);
    else if (op_reclaim_state(&pass->record, job->vm_name) == OP_VM_DISCARD)
        op_pass_record(pass, job->vm_name, OP_VM_ON_TAG_GONE);
    if (!job->is_prepared || !is_managed)
        return 0;
    job->failure.code = apply_size(job, &job->failure);
    job->is_prepared = job->failure.code == 0;
    if (job->is_prepared)
        mark(job);
    else
        job->snapshot = NULL; /* its stage in the record has not changed */
    return 0;
}

/* --- the POST ----------------------------------------------------------------------------------------------------- */

static int name_guest(const struct job *job, struct cc_err *err) {
    const struct cc_toolbox_spec *toolbox = job->item->toolbox;
    return cc_err_wrap(err, "create %s %s", toolbox ? "toolbox" : "agent",
                       toolbox ? toolbox->name : job->item->pod_name);
}

int op_name_collision(const struct cc_pod *pod, struct cc_err *err) {
    const struct cc_object_meta *meta = &pod->base.meta;
    return cc_err_set(err, CC_INVALID, "name collision with existing pod %s/%s (role=%s)", meta->namespace, meta->name,
                      cc_strmap_text(&meta->labels, CC_KEY_ROLE));
}

/* Why a pod that has the name will never be seen as the agent; NULL when it will. Pods are listed by that label. */
static const char *find_obstacle(const struct op_pass *pass, const struct cc_pod *pod) {
    if (!op_pod_is_owned(pass->set, pod))
        return "does not belong to this CocoonSet: it is left alone, delete it to continue";
    if (!cc_text_equal(cc_strmap_text(&pod->base.meta.labels, CC_KEY_SET_NAME), op_pass_set_name(pass)))
        return "has lost its label " CC_KEY_SET_NAME ": put the set's name back there, or delete the pod to continue";
    return NULL;
}

/* AlreadyExists is fine for a pod of ours that the cache does not show. Any other keeps the set waiting for ever. */
CC_YIELDS static int check_existing(const struct job *job, struct cc_err *err) {
    struct op_pass *pass = job->pass;
    const struct cc_pod *pod;
    int rc = op_pass_find_pod(pass, job->item->pod_name, false, &pod, err);
    const char *obstacle = pod ? find_obstacle(pass, pod) : NULL;

    if (pod && job->item->toolbox && (!op_pod_is_owned(pass->set, pod) || op_classify_one(pod).kind != OP_POD_TOOLBOX))
        return op_name_collision(pod, err);
    if (obstacle)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_POD_NAME_TAKEN, "pod %s/%s exists and %s",
                      op_pass_namespace(pass), pod->base.meta.name, obstacle);
    return job->item->toolbox ? rc : 0;
}

/* Without a registry. The cache may never show the pod, and its guest must not be taken for the previous one. */
static void follow_new_pod(const struct job *job, const struct cc_pod *pod) {
    op_loss_follow_new_pod(job->pass, pod);
    op_starting_pods_add(job->pass, job->starting, pod);
}

/* A node runs the VM and nothing else, so what a mutating webhook has added, such as the proxy of a mesh, is ignored.
 */
static void warn_of_added_containers(const struct job *job, const json_t *created) {
    static const char *const lists[] = {"initContainers", "containers"};
    const char *own = cc_json_text(json_array_get(cc_json_path(job->pod, "spec", "containers", NULL), 0), "name");
    const char *added = NULL;
    const json_t *container;
    size_t k;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(lists); i++) {
        json_array_foreach (cc_json_path(created, "spec", lists[i], NULL), k, container) {
            const char *name = cc_text_or(cc_json_text(container, "name"), "");
            if (k < CC_POD_CONTAINERS_MAX && !cc_text_equal(name, own))
                added = added ? cc_arena_printf(&job->pass->arena, "%s, %s", added, name) : name;
        }
    }
    if (added)
        op_pass_event(job->pass, CC_EVENT_WARNING, OP_EVENT_CONTAINERS_NOT_RUN,
                      "admission has added containers to pod %s that will not run: %s. The guest's traffic bypasses "
                      "any service mesh; turn the injection off with spec.podMetadata, or for the namespace",
                      job->item->pod_name, added);
}

CC_YIELDS static int create(const struct job *job, const struct cc_kube_ref *ref, struct cc_err *err) {
    struct op_pass *pass = job->pass;
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *created = NULL;
    int rc = cc_kube_create(pass->controller->options.kube, ref, job->pod, &response, err);

    warn_of_added_containers(job, response);
    if (response && !op_pass_registry(pass) && cc_pod_resource.decode(response, &created, &(struct cc_err){0}) == 0) {
        op_pass_retire(pass, created);
        follow_new_pod(job, cc_pod_of(created));
    }
    return rc;
}

/* What refuses one pod, such as a quota, most likely refuses the next, so that error ends the others. */
CC_YIELDS static int post(void *arg, struct cc_err *err) {
    struct job *job = arg;
    struct op_pass *pass = job->pass;
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_pod_resource, job->item->pod_name);

    if (!job->is_prepared)
        return 0;
    op_notes_forget_witness(&pass->controller->notes, pass->set);
    /* A needless create that arrives late could boot the guest fresh: on another node than its local snapshot's, or in
     * place of its checkpoint. */
    bool reads_first = !op_pass_registry(pass) || pass->set->checkpoints.interval_s > 0;
    const struct cc_pod *existing = NULL;
    if (reads_first && op_pass_find_pod(pass, ref.name, false, &existing, err) != 0)
        return name_guest(job, err);
    if (existing && !op_pass_registry(pass) && !find_obstacle(pass, existing))
        follow_new_pod(job, existing);
    /* The next reconcile finds out whether the previous pod's guest was saved. */
    if (!existing && json_object_get(job->starting, ref.name) && !op_guests_find(&pass->guests, ref.name)) {
        op_pass_recheck_after(pass, OP_REQUEUE_WRITE_MS);
        return 0;
    }
    int rc = existing ? CC_EXISTS : create(job, &ref, err);
    /* Admission may add containers or resources that exceed the pod's spec.resources. */
    if (rc == CC_INVALID && cc_pod_move_size_to_container(job->pod))
        rc = create(job, &ref, err);
    if (rc == 0) {
        job->item->is_created = true;
        cc_log_info("pod created", CC_KV("pod", ref.name),
                    CC_KV("restore", cc_json_text(annotations_of(job->pod), CC_KEY_RESTORE)));
    }
    bool may_arrive = rc != 0 && rc != CC_EXISTS && cc_write_may_arrive_late(err);
    if (may_arrive)
        op_late_create_note_timeout(pass, job->vm_name);
    if (rc == CC_EXISTS)
        job->failure.code = check_existing(job, &job->failure);
    job->is_in_doubt = rc != 0 && (rc == CC_EXISTS || err->status >= 500);
    /* The record stays as it is if a pod of ours may exist. */
    if (rc == 0 || may_arrive || rc == CC_CANCELED)
        job->snapshot = NULL;
    return rc == 0 || rc == CC_EXISTS ? 0 : name_guest(job, err);
}

CC_YIELDS static int for_each(struct job *jobs, size_t count, cc_group_fn work, struct cc_err *err) {
    struct cc_group group;
    cc_group_init(&group, OP_CREATES_IN_FLIGHT);
    for (size_t i = 0; i < count; i++)
        if (cc_group_go(&group, "create pod", work, &jobs[i], NULL) != 0)
            break;
    return cc_group_wait(&group, err);
}

/* An operator that restarts before the pod exists continues by the phase. A pod of an image that has just been edited
 * would be refused over its snapshot for good. */
CC_YIELDS static int store(struct op_pass *pass, const struct job *first, bool was_in_transit, struct cc_err *err) {
    const char *phase = first->item->phase;
    int rc = op_pass_annotate_set(pass, was_in_transit && !phase ? CC_KEY_HIBERNATED_ON_NODE : NULL, NULL, err);
    /* This write lacks the notices of later steps. Repeating it would change the conditions twice in each reconcile,
     * and so start the next one, until the cache shows the pod. */
    bool is_shown = cc_text_equal(pass->set->status.phase, OP_PHASE_WAKING) &&
                    pass->set->status.observed_generation == pass->generation;
    if (rc == 0 && first->is_prepared && cc_text_equal(phase, OP_PHASE_WAKING) && !is_shown)
        rc = op_pass_write_status(pass, phase, err);
    return rc == 0 && first->is_prepared && phase ? op_pass_confirm_set(pass, err) : rc;
}

static void note_refusal(struct op_pass *pass, bool is_refused) {
    struct op_notes *all = &pass->controller->notes;
    struct op_set_notes *notes = is_refused ? op_notes_put(all, pass->set) : op_notes_find(all, pass->set);

    if (notes)
        notes->has_refused_pod = is_refused;
    if (is_refused)
        op_pass_recheck_after(pass, REFUSED_RETRY_MS);
}

int op_create_pods(struct op_pass *pass, struct op_creation *items, size_t count, struct cc_err *err) {
    struct job *jobs cc_cleanup(cc_free_p) = cc_xcalloc(count, sizeof *jobs);
    json_t *starting cc_cleanup(cc_json_decref_p) = op_starting_pods_load(pass);
    bool was_in_transit = items[0].phase != NULL;

    for (size_t i = 0; i < count; i++)
        jobs[i] = (struct job){
            .pass = pass, .item = &items[i], .vm_name = op_pass_vm_name(pass, items[i].pod_name), .starting = starting};
    /* Without a registry only the set says where a guest is, and on any other node it would boot fresh. */
    int rc = op_pass_registry(pass) ? 0 : op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = for_each(jobs, count, prepare, err);
    if (rc == 0)
        rc = store(pass, jobs, was_in_transit, err);
    /* By the time that the cache shows the pod, its new guest may have a snapshot, and would pass for the lost one. */
    if (rc == 0)
        rc = op_losses_flush(pass, err);
    if (rc == 0 && op_pass_is_overtaken(pass))
        rc = cc_err_set(err, CC_CONFLICT, "the spec was edited meanwhile");
    bool posts = rc == 0;
    if (posts)
        rc = for_each(jobs, count, post, err);
    note_refusal(pass, posts && rc != 0 && err->status == 403);
    if (rc == 0)
        rc = op_losses_flush(pass, err);
    if (rc == 0)
        rc = op_starting_pods_store(pass, starting, err);
    for (struct job *job = jobs; job < jobs + count; job++) {
        json_decref(job->pod);
        if (job->snapshot)
            op_record_set_stage(&pass->memories, job->item->pod_name, job->stage);
        op_notes_set_uncreated(&pass->controller->notes, pass->set, job->item->pod_name,
                               job->snapshot && job->stage < OP_MEMORY_CREATING && !job->is_in_doubt);
        if (rc == 0 && job->failure.code != 0) {
            *err = job->failure;
            rc = name_guest(job, err);
        }
    }
    return rc;
}
