#include "runtime/cli_arguments.h"

#include "base/alloc.h"
#include "base/buf.h"
#include "base/text.h"
#include "runtime/snapshot_names.h"

#define TEXT_BYTES_MAX ((size_t)256 * 1024)
#define PASSWORD_FLAG "--password"

static void put(struct vk_arguments *arguments, const char *word) {
    cc_strlist_add(&arguments->words, arguments->arena, word);
}

static void put2(struct vk_arguments *arguments, const char *flag, const char *value) {
    put(arguments, flag);
    put(arguments, value);
}

static void put_text(struct vk_arguments *arguments, const char *flag, const char *value) {
    if (!cc_text_is_empty(value))
        put2(arguments, flag, value);
}

static void put_number(struct vk_arguments *arguments, const char *flag, int64_t value) {
    put2(arguments, flag, cc_arena_printf(arguments->arena, "%lld", (long long)value));
}

static void put_positive(struct vk_arguments *arguments, const char *flag, int64_t value) {
    if (value > 0)
        put_number(arguments, flag, value);
}

static bool has(const struct vk_arguments *arguments, enum vk_feature feature) {
    return !(arguments->missing & feature);
}

static void put_share(struct vk_arguments *arguments) {
    if (arguments->shares)
        put(arguments, "--share");
}

static void put_cpu(struct vk_arguments *arguments, const struct vk_cpu_policy *cpu) {
    if (!has(arguments, VK_FEATURE_CPU_LIMITS))
        return;
    put_positive(arguments, "--cpu-weight", cpu->weight);
    put_positive(arguments, "--cpu-quota-us", cpu->quota_us);
    put_positive(arguments, "--cpu-period-us", cpu->period_us);
}

/* These words come from pod annotations and from records: none of them may turn into an option. */
static int put_positional(struct vk_arguments *arguments, const char *what, const char *word, struct cc_err *err) {
    if (cc_text_is_empty(word))
        return cc_err_set(err, CC_INVALID, "%s is empty", what);
    if (word[0] == '-')
        return cc_err_set(err, CC_INVALID, "%s \"%s\" starts with '-', which cocoon would read as an option", what,
                          word);
    put(arguments, word);
    return 0;
}

static bool is_firecracker(const char *backend) {
    return cc_text_equal(backend, "firecracker");
}
static bool is_windows(const char *os) {
    return cc_text_equal_fold(os, "windows");
}

int vk_restore_mode_parse(const char *text, const char **ret, struct cc_err *err) {
    static const char *const modes[] = {"auto", "copy", "mmap"};
    char *trimmed cc_cleanup(cc_free_p) = cc_text_trim(text);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(modes); i++)
        if (cc_text_equal_fold(trimmed, modes[i])) {
            *ret = modes[i];
            return 0;
        }
    return cc_err_set(err, CC_INVALID, "VK_RESTORE_MODE=\"%s\": must be auto, copy or mmap", text);
}

const char *vk_restore_mode_for(const char *backend, const char *os, const char *node_mode) {
    if (is_firecracker(backend))
        return "";
    return is_windows(os) ? "copy" : node_mode;
}

int vk_arguments_clone(struct vk_arguments *ret, const struct vk_clone_options *options, const char *restore_mode,
                       struct cc_err *err) {
    bool from_directory = !cc_text_is_empty(options->from_dir);

    put2(ret, "vm", "clone");
    if (has(ret, VK_FEATURE_JSON_OUTPUT))
        put2(ret, "--output", "json");
    put_text(ret, "--name", options->name);
    put_text(ret, "--network", options->network);
    if (options->no_direct_io && has(ret, VK_FEATURE_BUFFERED_IO))
        put(ret, "--no-direct-io");
    if ((options->pull || from_directory) && has(ret, VK_FEATURE_CLONE_PULL))
        put(ret, "--pull");
    if (has(ret, VK_FEATURE_RESTORE_MODE))
        put_text(ret, "--restore-mode", vk_restore_mode_for(options->backend, options->os, restore_mode));
    put_share(ret);
    if (!is_firecracker(options->backend) && options->nics >= 0)
        put_number(ret, "--nics", options->nics);
    put_cpu(ret, &options->cpu);
    if (options->boots) {
        put(ret, "--boot");
        put_positive(ret, "--cpu", options->cpus);
        put_positive(ret, "--memory", options->memory_bytes);
        put_positive(ret, "--storage", options->storage_bytes);
        put_text(ret, "--mounts", options->mounts);
    }
    if (!from_directory)
        return put_positional(ret, "snapshot name", vk_snapshot_name_to_cli(options->snapshot, ret->arena), err);
    if (options->from_dir[0] != '/')
        return cc_err_set(err, CC_INVALID, "clone directory \"%s\" is not an absolute path", options->from_dir);
    put2(ret, "--from-dir", options->from_dir);
    return 0;
}

int vk_arguments_run(struct vk_arguments *ret, const struct vk_run_options *options, struct cc_err *err) {
    put2(ret, "vm", "run");
    if (has(ret, VK_FEATURE_JSON_OUTPUT))
        put2(ret, "--output", "json");
    put_text(ret, "--name", options->name);
    put_positive(ret, "--cpu", options->cpus);
    put_cpu(ret, &options->cpu);
    put_text(ret, "--memory", options->memory);
    put_text(ret, "--storage", options->storage);
    put_text(ret, "--mounts", options->mounts);
    put_text(ret, "--network", options->network);
    if (has(ret, VK_FEATURE_PASSWORD))
        put_text(ret, PASSWORD_FLAG, options->password);
    if (is_windows(options->os))
        put(ret, "--windows");
    if (is_firecracker(options->backend))
        put(ret, "--fc");
    if (options->no_direct_io && has(ret, VK_FEATURE_BUFFERED_IO))
        put(ret, "--no-direct-io");
    if (!cc_text_is_empty(options->image))
        return put_positional(ret, "image", options->image, err);
    put(ret, "");
    return 0;
}

int vk_arguments_vm_inspect(struct vk_arguments *ret, const char *id_or_name, struct cc_err *err) {
    put2(ret, "vm", "inspect");
    return put_positional(ret, "VM id or name", id_or_name, err);
}

void vk_arguments_vm_list(struct vk_arguments *ret) {
    put2(ret, "vm", "list");
    put2(ret, "-o", "json");
}

int vk_arguments_vm_start(struct vk_arguments *ret, const char *id, struct cc_err *err) {
    put2(ret, "vm", "start");
    return put_positional(ret, "VM id", id, err);
}

int vk_arguments_vm_remove(struct vk_arguments *ret, const char *id, struct cc_err *err) {
    put2(ret, "vm", "rm");
    put(ret, "--force");
    return put_positional(ret, "VM id", id, err);
}

int vk_arguments_vm_net(struct vk_arguments *ret, const char *id, int nics, struct cc_err *err) {
    put2(ret, "vm", "net");
    put_number(ret, "--nics", nics);
    return put_positional(ret, "VM id", id, err);
}

int vk_arguments_exec(struct vk_arguments *ret, const struct vk_exec_options *options, bool with_stdin,
                      struct cc_err *err) {
    put2(ret, "vm", "exec");
    if (with_stdin)
        put(ret, "-i");
    for (size_t i = 0; options->env && i < options->env->count; i++) {
        const struct cc_pair *pair = &options->env->items[i];

        if (cc_text_is_empty(pair->key) || cc_text_contains(pair->key, "="))
            return cc_err_set(err, CC_INVALID, "environment name \"%s\" is empty or contains '='", pair->key);
        put2(ret, "-e", cc_arena_printf(ret->arena, "%s=%s", pair->key, pair->value));
    }
    int rc = put_positional(ret, "VM id", options->vm_id, err);
    if (rc != 0)
        return rc;
    if (options->argc == 0 || cc_text_is_empty(options->argv[0]))
        return cc_err_set(err, CC_INVALID, "guest command is empty");
    put(ret, "--");
    for (size_t i = 0; i < options->argc; i++)
        put(ret, options->argv[i]);
    return 0;
}

int vk_arguments_logs(struct vk_arguments *ret, const char *id, int64_t lines, struct cc_err *err) {
    put2(ret, "vm", "logs");
    put_number(ret, "--tail", lines > 0 ? lines : VK_LOG_LINES_DEFAULT);
    return put_positional(ret, "VM id", id, err);
}

int vk_arguments_reclaim(struct vk_arguments *ret, const char *id, struct cc_err *err) {
    put2(ret, "vm", "reconcile-stale-create");
    int rc = put_positional(ret, "VM id", id, err);
    put2(ret, "-o", "json");
    return rc;
}

void vk_arguments_events(struct vk_arguments *ret) {
    put2(ret, "vm", "status");
    put(ret, "--event");
    put2(ret, "--format", "json");
}

void vk_arguments_describe(struct vk_arguments *ret) {
    put2(ret, "host", "describe");
}

void vk_arguments_version(struct vk_arguments *ret) {
    put(ret, "version");
}

void vk_arguments_help(struct vk_arguments *ret, const char *group, const char *verb) {
    put2(ret, group, verb);
    put(ret, "--help");
}

static int put_capture(struct vk_arguments *arguments, const char *snapshot, const char *vm_id, const char *description,
                       struct cc_err *err) {
    put2(arguments, "--name", vk_snapshot_name_to_cli(snapshot, arguments->arena));
    put_text(arguments, "--description", description);
    if (cc_text_is_empty(snapshot))
        return cc_err_set(err, CC_INVALID, "snapshot name is empty");
    return put_positional(arguments, "VM id", vm_id, err);
}

int vk_arguments_snapshot_save(struct vk_arguments *ret, const char *snapshot, const char *vm_id,
                               const char *description, struct cc_err *err) {
    put2(ret, "snapshot", "save");
    put_share(ret);
    return put_capture(ret, snapshot, vm_id, description, err);
}

int vk_arguments_hibernate(struct vk_arguments *ret, const char *snapshot, const char *vm_id, const char *description,
                           struct cc_err *err) {
    put2(ret, "vm", "hibernate");
    put_share(ret);
    return put_capture(ret, snapshot, vm_id, description, err);
}

int vk_arguments_restore(struct vk_arguments *ret, const char *vm_id, const char *snapshot, const char *mode,
                         struct cc_err *err) {
    put2(ret, "vm", "restore");
    put_text(ret, "--restore-mode", mode);
    put_share(ret);
    int rc = put_positional(ret, "VM id", vm_id, err);
    return rc == 0 ? put_positional(ret, "snapshot name", vk_snapshot_name_to_cli(snapshot, ret->arena), err) : rc;
}

int vk_arguments_snapshot_inspect(struct vk_arguments *ret, const char *snapshot, struct cc_err *err) {
    put2(ret, "snapshot", "inspect");
    return put_positional(ret, "snapshot name", vk_snapshot_name_to_cli(snapshot, ret->arena), err);
}

int vk_arguments_disk_inspect(struct vk_arguments *ret, const char *snapshot, const char *directory,
                              struct cc_err *err) {
    put2(ret, "disk", "inspect");
    put_text(ret, "--from-dir", directory);
    return *directory ? 0 : put_positional(ret, "snapshot name", vk_snapshot_name_to_cli(snapshot, ret->arena), err);
}

int vk_arguments_snapshot_remove(struct vk_arguments *ret, const char *snapshot, struct cc_err *err) {
    put2(ret, "snapshot", "rm");
    return put_positional(ret, "snapshot name", vk_snapshot_name_to_cli(snapshot, ret->arena), err);
}

void vk_arguments_snapshot_list(struct vk_arguments *ret) {
    put2(ret, "snapshot", "list");
    put2(ret, "-o", "json");
}

int vk_arguments_snapshot_import(struct vk_arguments *ret, const char *snapshot, struct cc_err *err) {
    put2(ret, "snapshot", "import");
    put2(ret, "--name", vk_snapshot_name_to_cli(snapshot, ret->arena));
    return cc_text_is_empty(snapshot) ? cc_err_set(err, CC_INVALID, "snapshot name is empty") : 0;
}

int vk_arguments_snapshot_export(struct vk_arguments *ret, const char *snapshot, struct cc_err *err) {
    put2(ret, "snapshot", "export");
    int rc = put_positional(ret, "snapshot name", vk_snapshot_name_to_cli(snapshot, ret->arena), err);
    put2(ret, "-o", "-");
    return rc;
}

int vk_arguments_image_inspect(struct vk_arguments *ret, const char *name_or_digest, struct cc_err *err) {
    put2(ret, "image", "inspect");
    return put_positional(ret, "image", name_or_digest, err);
}

int vk_arguments_image_remove(struct vk_arguments *ret, const char *name, struct cc_err *err) {
    put2(ret, "image", "rm");
    return put_positional(ret, "image", name, err);
}

int vk_arguments_image_tag(struct vk_arguments *ret, const char *name, const char *new_name, struct cc_err *err) {
    put2(ret, "image", "tag");
    int rc = put_positional(ret, "image", name, err);

    return rc != 0 ? rc : put_positional(ret, "image name", new_name, err);
}

void vk_arguments_collect(struct vk_arguments *ret) {
    put(ret, "gc");
}

int vk_arguments_image_pull(struct vk_arguments *ret, const char *ref, bool force, struct cc_err *err) {
    put2(ret, "image", "pull");
    if (force)
        put(ret, "--force");
    return put_positional(ret, "image", ref, err);
}

int vk_arguments_image_import(struct vk_arguments *ret, const char *name, struct cc_err *err) {
    put2(ret, "image", "import");
    return put_positional(ret, "image name", name, err);
}

const char *const *vk_arguments_vector(const struct vk_arguments *arguments, const char *program) {
    const char **vector = CC_ARENA_ARRAY(arguments->arena, const char *, arguments->words.count + 2);

    vector[0] = program;
    for (size_t i = 0; i < arguments->words.count; i++)
        vector[i + 1] = arguments->words.items[i];
    return vector;
}

const char *vk_arguments_text(const struct vk_arguments *arguments) {
    struct cc_buf text cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&text, TEXT_BYTES_MAX);
    for (size_t i = 0; i < arguments->words.count; i++) {
        bool is_secret = i > 0 && cc_text_equal(arguments->words.items[i - 1], PASSWORD_FLAG);

        cc_buf_puts(&text, i > 0 ? " " : "");
        cc_buf_puts(&text, is_secret ? "[redacted]" : arguments->words.items[i]);
    }
    return cc_arena_strdup(arguments->arena, text.data);
}
