#include "runtime/cli_disks.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/runtime.h"
#include "oci/scratch.h"
#include "oci/snapshot_config.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_records.h"

#define CHUNK_BYTES (INT64_C(1) << 20)
#define DIGESTS_MAX 4096
#define HASH_POLL_MS 50
/* Fields of the EROFS superblock. */
#define CHECKSUM_OFFSET 1028
#define CHECKSUM_BYTES 4
#define UUID_OFFSET 1072
#define UUID_BYTES 16

/* Callers would take NOT_FOUND and DENIED for responses of a registry. */
static int cannot_open(const char *path, struct cc_err *err) {
    return cc_err_set(err, CC_IO, "open %s: %s", path, strerror(errno));
}

CC_YIELDS static int read_disk(void *ctx CC_UNUSED, const struct vk_disk *disk, int64_t offset, void *bytes,
                               size_t count, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = open(disk->path, O_RDONLY | O_CLOEXEC);

    return fd < 0 ? cannot_open(disk->path, err) : cc_scratch_read(fd, offset, bytes, count, err);
}

CC_YIELDS static int ask(struct vk_cocoon_cli *cli, struct vk_cli_call *call, json_t **ret, struct cc_err *err) {
    int rc = vk_cli_ask_json(cli, call, VK_RECORD_BYTES_MAX, err);

    if (rc != 0)
        return rc;
    rc = cc_json_parse(call->out.data, call->out.len, VK_RECORD_BYTES_MAX, ret, err);
    if (rc != 0)
        vk_cli_garbage(cli, call, err);
    return rc;
}

/* --- cocoon-qemu -------------------------------------------------------------------------------------------------- */

CC_YIELDS static int list_of_qemu(struct vk_cocoon_cli *cli, const char *snapshot, const char *directory,
                                  struct cc_arena *arena, struct vk_disks *ret, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    json_t *record cc_cleanup(cc_json_decref_p) = NULL;

    vk_cli_call_init(&call, "disk inspect", cc_text_or(directory, snapshot));
    int rc = vk_arguments_disk_inspect(&call.arguments, snapshot, directory, err);

    if (rc == 0)
        rc = ask(cli, &call, &record, err);
    if (rc != 0)
        return rc;
    struct vk_disk *disk = CC_ARENA_NEW(arena, struct vk_disk);

    disk->id = cc_json_text_dup(record, "digest", arena);
    disk->path = cc_json_text_dup(record, "path", arena);
    disk->bytes = cc_json_int(record, "size", 0);
    disk->digest = *disk->path ? disk->id : NULL;
    if (!*disk->id) /* the snapshot is of another runtime */
        return 0;
    if (!cc_digest_is_valid(disk->id) || disk->bytes < 0)
        return cc_err_set(err, CC_PROTOCOL, "cocoon disk inspect %s: malformed digest or size", call.subject);
    *ret = (struct vk_disks){disk, 1, true};
    return 0;
}

CC_YIELDS static int find_data(void *ctx, const char *image, struct cc_arena *arena, struct vk_disk *ret,
                               struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    json_t *record cc_cleanup(cc_json_decref_p) = NULL;

    vk_cli_call_init(&call, "image inspect", image);
    int rc = vk_arguments_image_inspect(&call.arguments, image, err);

    if (rc == 0)
        rc = ask(((struct vk_cli_disks *)ctx)->cli, &call, &record, err);
    if (rc != 0)
        return rc;
    const char *id = cc_json_text_dup(record, "id", arena);

    *ret = (struct vk_disk){id, id, cc_json_text_dup(record, "path", arena), cc_json_int(record, "size", 0)};
    if (!cc_digest_is_valid(id) || !*ret->path || ret->bytes <= 0)
        return cc_err_set(err, CC_PROTOCOL, "cocoon image inspect %s: malformed id, path or size", image);
    return 0;
}

CC_YIELDS static int tag_data(void *ctx, const char *image, const char *new_name, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "image tag", image);
    int rc = vk_arguments_image_tag(&call.arguments, image, new_name, err);

    return rc != 0 ? rc : vk_cli_run_combined(((struct vk_cli_disks *)ctx)->cli, &call, err);
}

/* --- the cocoon CLI ----------------------------------------------------------------------------------------------- */

struct hashing {
    int fd;
    struct cc_sha256 *hash;
    char *chunk;
    ssize_t count; /* of the last read */
};

/* One chunk for each job, so that a large disk neither holds a worker nor outlasts a cancellation. */
static int hash_chunk(void *arg, struct cc_err *err) {
    struct hashing *job = arg;
    bool is_first = job->count == 0;

    job->count = read(job->fd, job->chunk, CHUNK_BYTES);
    if (job->count < 0)
        return cc_err_errno(err, errno, "read");
    /* A pull and an import of one layer differ only in these, which a guest reads only when it mounts the disk. */
    if (is_first) {
        memset(job->chunk + CHECKSUM_OFFSET, 0, CHECKSUM_BYTES);
        memset(job->chunk + UUID_OFFSET, 0, UUID_BYTES);
    }
    cc_sha256_update(job->hash, job->chunk, (size_t)job->count);
    return 0;
}

CC_YIELDS static int hash_file(int fd, char ret[CC_DIGEST_BYTES], struct cc_err *err) {
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    char *chunk cc_cleanup(cc_free_p) = cc_xmalloc(CHUNK_BYTES);
    struct hashing job = {fd, hash, chunk, 0};
    uint8_t sum[CC_SHA256_BYTES];

    do {
        if (cc_yield(err) != 0 || cc_work(hash_chunk, &job, err) != 0)
            return err->code;
    } while (job.count > 0);
    cc_sha256_final(hash, sum);
    cc_digest_format(sum, ret);
    return 0;
}

/* Sets the disk's digest and size, if its file exists. */
CC_YIELDS static int measure(json_t *digests, struct vk_disk *disk, struct cc_arena *arena, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = open(disk->path, O_RDONLY | O_CLOEXEC);
    char digest[CC_DIGEST_BYTES];
    struct stat file;

    if (fd < 0 || fstat(fd, &file) != 0)
        return errno == ENOENT ? 0 : cannot_open(disk->path, err);
    const char *version = cc_arena_printf(arena, "%s %ju %jd.%ld", disk->id, (uintmax_t)file.st_ino,
                                          (intmax_t)file.st_ctim.tv_sec, file.st_ctim.tv_nsec);

    while (json_object_get(digests, version) && !*cc_json_text(digests, version)) {
        if (cc_sleep_ms(HASH_POLL_MS, err) != 0)
            return err->code;
    }
    if (!json_object_get(digests, version)) {
        if (json_object_size(digests) >= DIGESTS_MAX)
            json_object_clear(digests);
        cc_json_set_text(digests, version, "");
        if (hash_file(fd, digest, err) != 0) {
            json_object_del(digests, version);
            return cc_err_wrap(err, "hash %s", disk->path);
        }
        cc_json_set_text(digests, version, digest);
    }
    disk->digest = cc_json_text_dup(digests, version, arena);
    disk->bytes = file.st_size;
    return 0;
}

CC_YIELDS static int read_record(struct vk_cocoon_cli *cli, const char *snapshot, const char *directory, json_t **ret,
                                 struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "snapshot inspect", snapshot);
    if (!*directory)
        return vk_arguments_snapshot_inspect(&call.arguments, snapshot, err) != 0 ? err->code
                                                                                  : ask(cli, &call, ret, err);
    /* This process has written the envelope, from a config that it has parsed. */
    const char *path = cc_arena_printf(&call.arena, "%s/" CC_SNAPSHOT_ENVELOPE, directory);
    json_t *envelope cc_cleanup(cc_json_decref_p) = json_load_file(path, 0, NULL);

    *ret = json_incref(cc_json_member(envelope, "config"));
    return *ret ? 0 : cc_err_set(err, CC_IO, "read %s: no config", path);
}

CC_YIELDS static int list(void *ctx, const char *snapshot, const char *directory, struct cc_arena *arena,
                          struct vk_disks *ret, struct cc_err *err) {
    struct vk_cli_disks *disks = ctx;
    const char *blobs = cc_arena_printf(arena, "%s/oci/blobs", disks->root_directory), *id;
    json_t *record cc_cleanup(cc_json_decref_p) = NULL;

    *ret = (struct vk_disks){0};
    vk_cli_check_if_unknown(disks->cli);
    const char *hypervisor = vk_cli_hypervisor(disks->cli);

    /* If the runtime cannot be probed, the snapshot names it. A guess could push a snapshot without its disk. */
    if (!hypervisor && read_record(disks->cli, snapshot, directory, &record, err) != 0)
        return err->code;
    if (cc_hypervisor_is_cocoon_qemu(hypervisor ? hypervisor : cc_json_text(record, "hypervisor")))
        return list_of_qemu(disks->cli, snapshot, directory, arena, ret, err);
    if (access(blobs, F_OK) != 0)
        return 0;
    int rc = record ? 0 : read_record(disks->cli, snapshot, directory, &record, err);
    json_t *layers = cc_json_member(record, "image_blob_ids"), *value;

    /* The blocks of a cloud image are those of its source, whatever tool converts it. */
    if (rc != 0 || !cc_text_equal(cc_json_text(record, "image_type"), "oci"))
        return rc;
    ret->items = CC_ARENA_ARRAY(arena, struct vk_disk, MIN(json_object_size(layers), VK_DISKS_MAX) + 1);
    json_object_foreach (layers, id, value) {
        if (ret->count == VK_DISKS_MAX || !cc_digest_is_valid(cc_arena_printf(arena, "sha256:%s", id)))
            return cc_err_set(err, CC_PROTOCOL, "image_blob_ids must be at most %d digests", VK_DISKS_MAX);
        struct vk_disk *disk = &ret->items[ret->count++];

        disk->id = cc_arena_strdup(arena, id);
        disk->path = cc_arena_printf(arena, "%s/%s.erofs", blobs, id);
        if (measure(disks->digests, disk, arena, err) != 0)
            return err->code;
    }
    return 0;
}

struct vk_disk_port vk_cli_disks_port(struct vk_cli_disks *disks) {
    if (!disks->digests)
        disks->digests = json_object();
    return (struct vk_disk_port){list, read_disk, disks, find_data, tag_data};
}

void vk_cli_disks_done(struct vk_cli_disks *disks) {
    cc_json_decref_p(&disks->digests);
}
