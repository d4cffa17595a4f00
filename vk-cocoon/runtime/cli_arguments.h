/* The argument lists of every cocoon call, byte for byte. Pure: a list is
 * made in the caller's arena and holds the words after the program's name.
 *
 * A positional word (VM id, snapshot name, image) that is empty or starts with '-' would be read as an option: INVALID.
 */
#ifndef VK_RUNTIME_CLI_ARGUMENTS_H
#define VK_RUNTIME_CLI_ARGUMENTS_H

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "base/strmap.h"
#include "runtime/runtime.h"

#define VK_LOG_LINES_DEFAULT 200

/* The words of a call under construction. */
struct vk_arguments {
    struct cc_arena *arena; /* borrowed */
    struct cc_strlist words;
    unsigned missing; /* mask of enum vk_feature: run and clone leave out the flags of these */
    bool shares;      /* clone, restore, hibernate and snapshot save pass --share */
};

/* VK_RESTORE_MODE: auto, copy or mmap, trimmed, in any case; *ret is a literal. INVALID names the
 * variable. */
CC_MUST_USE int vk_restore_mode_parse(const char *text, const char **ret, struct cc_err *err);

/* The value of --restore-mode, "" = no flag: node_mode, but copy for OS windows and none for firecracker. */
const char *vk_restore_mode_for(const char *backend, const char *os, const char *node_mode);

/* restore_mode: the node's (copy or mmap; "" = no flag). firecracker does not take --nics. */
CC_MUST_USE int vk_arguments_clone(struct vk_arguments *ret, const struct vk_clone_options *options,
                                   const char *restore_mode, struct cc_err *err);
/* An empty image stays an empty last word. */
CC_MUST_USE int vk_arguments_run(struct vk_arguments *ret, const struct vk_run_options *options, struct cc_err *err);
CC_MUST_USE int vk_arguments_vm_inspect(struct vk_arguments *ret, const char *id_or_name, struct cc_err *err);
void vk_arguments_vm_list(struct vk_arguments *ret);
CC_MUST_USE int vk_arguments_vm_start(struct vk_arguments *ret, const char *id, struct cc_err *err);
CC_MUST_USE int vk_arguments_vm_remove(struct vk_arguments *ret, const char *id, struct cc_err *err);
CC_MUST_USE int vk_arguments_vm_net(struct vk_arguments *ret, const char *id, int nics, struct cc_err *err);
/* INVALID also for an empty command. Environment in ascending key order; with_stdin adds -i. */
CC_MUST_USE int vk_arguments_exec(struct vk_arguments *ret, const struct vk_exec_options *options, bool with_stdin,
                                  struct cc_err *err);
/* lines <= 0: VK_LOG_LINES_DEFAULT. */
CC_MUST_USE int vk_arguments_logs(struct vk_arguments *ret, const char *id, int64_t lines, struct cc_err *err);
CC_MUST_USE int vk_arguments_reclaim(struct vk_arguments *ret, const char *id, struct cc_err *err);
void vk_arguments_events(struct vk_arguments *ret);

void vk_arguments_version(struct vk_arguments *ret);
void vk_arguments_describe(struct vk_arguments *ret); /* of cocoon-qemu */
void vk_arguments_help(struct vk_arguments *ret, const char *group, const char *verb);

/* An empty description or mode gives no flag. */
CC_MUST_USE int vk_arguments_snapshot_save(struct vk_arguments *ret, const char *snapshot, const char *vm_id,
                                           const char *description, struct cc_err *err);
CC_MUST_USE int vk_arguments_hibernate(struct vk_arguments *ret, const char *snapshot, const char *vm_id,
                                       const char *description, struct cc_err *err);
CC_MUST_USE int vk_arguments_restore(struct vk_arguments *ret, const char *vm_id, const char *snapshot,
                                     const char *mode, struct cc_err *err);
CC_MUST_USE int vk_arguments_snapshot_inspect(struct vk_arguments *ret, const char *snapshot, struct cc_err *err);
/* Of cocoon-qemu only. The directory takes the place of the snapshot unless it is "". */
CC_MUST_USE int vk_arguments_disk_inspect(struct vk_arguments *ret, const char *snapshot, const char *directory,
                                          struct cc_err *err);
CC_MUST_USE int vk_arguments_snapshot_remove(struct vk_arguments *ret, const char *snapshot, struct cc_err *err);
void vk_arguments_snapshot_list(struct vk_arguments *ret);
CC_MUST_USE int vk_arguments_snapshot_import(struct vk_arguments *ret, const char *snapshot, struct cc_err *err);
CC_MUST_USE int vk_arguments_snapshot_export(struct vk_arguments *ret, const char *snapshot, struct cc_err *err);

CC_MUST_USE int vk_arguments_image_inspect(struct vk_arguments *ret, const char *name_or_digest, struct cc_err *err);
CC_MUST_USE int vk_arguments_image_remove(struct vk_arguments *ret, const char *name, struct cc_err *err);
CC_MUST_USE int vk_arguments_image_tag(struct vk_arguments *ret, const char *name, const char *new_name,
                                       struct cc_err *err);
void vk_arguments_collect(struct vk_arguments *ret);
CC_MUST_USE int vk_arguments_image_pull(struct vk_arguments *ret, const char *ref, bool force, struct cc_err *err);
CC_MUST_USE int vk_arguments_image_import(struct vk_arguments *ret, const char *name, struct cc_err *err);

/* program followed by the words and NULL, in the arena: what a child process takes. */
const char *const *vk_arguments_vector(const struct vk_arguments *arguments, const char *program);
/* The words joined by blanks, for logs: without the password. */
const char *vk_arguments_text(const struct vk_arguments *arguments);

#endif
