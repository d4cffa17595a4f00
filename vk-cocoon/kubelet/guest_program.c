#include "kubelet/guest_program.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "obs/log.h"

#define DIGEST_DIGITS 16
#define EXIT_UNKNOWN_VERB 2
#define EXIT_CANNOT_RUN 126
#define EXIT_NOT_FOUND 127
#define MESSAGE_BYTES 256
enum { READY = '+', WANTS_COPY = '?' };

/* Arguments: digest, size, verb and words. The copy is on the disk, since /run is often mounted noexec. It gets its
 * name only if it is complete and runs on this guest's processor. A crash of the guest may leave it empty. */
static const char LOADER[] = "d=/var/lib/cocoon-guest; p=$d/$1; t=$d/.new$$; "
                             "[ -x $p ] && [ -s $p ] || "
                             "{ printf '?' && mkdir -p $d && head -c $2 >$t && chmod 700 $t && $t install $2 $p "
                             "|| { rm -f $t; printf -; exit 1; }; for f in $d/*; do [ $f = $p ] || rm -f $f; done; }; "
                             "shift 2; exec $p hosted \"$@\"";

static int map_file(const char *path, struct vk_guest_program *program, struct cc_err *err) {
    struct stat status;

    program->fd = open(path, O_RDONLY | O_CLOEXEC);
    if (program->fd < 0 || fstat(program->fd, &status) != 0)
        return cc_err_errno(err, errno, "open %s", path);
    program->count = (size_t)status.st_size;
    if (program->count == 0 || program->count > VK_GUEST_PROGRAM_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "%s is empty or larger than %zu bytes", path, VK_GUEST_PROGRAM_BYTES_MAX);
    program->bytes = mmap(NULL, program->count, PROT_READ, MAP_PRIVATE, program->fd, 0);
    if (program->bytes == MAP_FAILED)
        return cc_err_errno(err, errno, "map %s", path);
    program->modified = status.st_mtim;
    return 0;
}

/* A write to the file shows through the mapping, and the guest would keep those bytes under the old digest. */
static bool is_overwritten(const struct vk_guest_program *program) {
    struct stat status;

    return fstat(program->fd, &status) != 0 || (size_t)status.st_size != program->count ||
           status.st_mtim.tv_sec != program->modified.tv_sec || status.st_mtim.tv_nsec != program->modified.tv_nsec;
}

int vk_guest_program_load(struct cc_arena *arena, const struct vk_guest_program **ret, struct cc_err *err) {
    char *self cc_cleanup(cc_free_p) = realpath("/proc/self/exe", NULL);
    char digest[CC_SHA256_HEX_BYTES];

    if (!self)
        return cc_err_errno(err, errno, "resolve /proc/self/exe");
    struct vk_guest_program *program = CC_ARENA_NEW(arena, struct vk_guest_program);
    int rc = map_file(cc_arena_printf(arena, "%s/cocoon-guest", dirname(self)), program, err);

    if (rc != 0) {
        cc_fd_close_p(&program->fd);
        return rc;
    }
    cc_sha256_hex_of(program->bytes, program->count, digest);
    program->digest = cc_arena_strndup(arena, digest, DIGEST_DIGITS);
    /* Most nodes never send a copy, so the pages need not stay in memory. */
    (void)madvise((void *)program->bytes, program->count, MADV_DONTNEED);
    *ret = program;
    return 0;
}

static bool can_take_copy(const struct vk_kubelet_host *host, const struct vk_session_target *target) {
    const struct cc_pod *pod = host->ops->pod(host->ctx, target->namespace, target->pod);
    bool is_suitable =
        pod && cc_pod_is_managed(pod) && cc_text_equal(cc_text_or(cc_pod_annotation(pod, CC_KEY_OS), "linux"), "linux");

    cc_pod_unref(pod);
    return is_suitable && host->guest_program;
}

/* copy NULL = the guest has booted with the program. */
static struct vk_exec_options call_of(const struct vk_vm *vm, const struct vk_guest_program *copy, const char *verb,
                                      struct cc_words words, struct cc_arena *arena) {
    struct cc_strlist list = {0};

    if (copy) {
        const char *head[] = {"sh",          "-c",         LOADER,
                              "cocoon-load", copy->digest, cc_arena_printf(arena, "%zu", copy->count)};

        for (size_t i = 0; i < CC_ARRAY_LENGTH(head); i++)
            cc_strlist_add(&list, arena, head[i]);
    } else {
        cc_strlist_add(&list, arena, VK_GUEST_PROGRAM);
    }
    cc_strlist_add(&list, arena, verb);
    for (size_t i = 0; i < words.count; i++)
        cc_strlist_add(&list, arena, words.items[i]);
    return (struct vk_exec_options){.vm_id = vm->id, .argv = list.items, .argc = list.count};
}

static int explain_exit(struct cc_process *process, struct cc_err *err) {
    char message[MESSAGE_BYTES] = "";
    struct cc_exit result = {0};
    size_t count = 0;
    int rc = cc_io_read(cc_process_error(process), message, sizeof message - 1, &count, err);

    if (rc == 0)
        rc = cc_process_wait(process, &result, err);
    if (rc != 0)
        return rc;
    message[strcspn(message, "\n")] = '\0';
    char *text cc_cleanup(cc_free_p) = cc_utf8_publishable(message, sizeof message);
    bool is_final =
        result.status == EXIT_UNKNOWN_VERB || result.status == EXIT_CANNOT_RUN || result.status == EXIT_NOT_FOUND;

    return cc_err_set(err, is_final ? CC_UNSUPPORTED : CC_UNAVAILABLE, "%s",
                      cc_text_or(text, "the guest did not respond"));
}

static int await_ready(struct cc_process *process, const struct vk_guest_program *copy, struct cc_err *err) {
    CC_DEADLINE_MS(VK_GUEST_PROGRAM_START_MS);
    size_t count = 0;
    char reply = 0;
    int rc = cc_io_read(cc_process_out(process), &reply, 1, &count, err);

    if (rc == 0 && reply == WANTS_COPY && copy) {
        if (is_overwritten(copy)) {
            cc_log_warn("cocoon-guest was overwritten, so no guest gets a copy; restart vk-cocoon");
            return cc_err_set(err, CC_UNSUPPORTED, "the node's cocoon-guest was overwritten");
        }
        cc_ignore(cc_io_write_all(cc_process_in(process), copy->bytes, copy->count, NULL), "the reply says why");
        rc = cc_io_read(cc_process_out(process), &reply, 1, &count, err);
    }
    if (rc != 0 || reply == READY)
        return rc;
    return count == 0 ? explain_exit(process, err) : cc_err_set(err, CC_UNSUPPORTED, "the guest cannot run it");
}

int vk_guest_program_start(const struct vk_kubelet_host *host, const struct vk_session_target *target,
                           const struct vk_vm *vm, const char *verb, struct cc_words words, struct cc_process **ret,
                           struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    bool needs_copy = !vk_guest_calls_of(vm)->has_guest_program;
    const struct vk_guest_program *copy = needs_copy ? host->guest_program : NULL;

    *ret = NULL;
    if (needs_copy && !can_take_copy(host, target))
        return cc_err_set(err, CC_UNSUPPORTED, "this node has no cocoon-guest for pod %s", target->pod);
    struct vk_exec_options call = call_of(vm, copy, verb, words, &arena);
    int rc = host->ops->exec_start(host->ctx, &call, true, ret, err);

    if (rc == 0)
        rc = await_ready(*ret, copy, err);
    if (rc == 0)
        return 0;
    cc_process_free(cc_take(*ret));
    cc_err_wrap(err, "start cocoon-guest %s", verb);
    return rc;
}
