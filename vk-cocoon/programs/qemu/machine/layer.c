#include "machine/layer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/file.h>
#include <unistd.h>
#include <zlib.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/arguments.h"
#include "cli/image.h"
#include "cli/vm_config.h"
#include "host/files.h"
#include "host/sync.h"
#include "host/util.h"
#include "machine/child.h"
#include "machine/mounts.h"
#include "machine/platform.h"
#include "machine/traits.h"
#include "store/store.h"

#define LAYERS "layers"
#define DISK_NAME_PATTERN ":disk-[0-9a-f]{64}$"
#define DATA_NAME_PATTERN ":data-[0-9a-f]{64}$"
#define DATA_TAR_PREFIX "prepared.invalid/data:"
#define DATA_TYPE "data"
/* An initramfs has an entry of each name if its process 1 does that. The names can be searched for, because
 * hack/boot-layer does not compress the initramfs. */
#define EXTENDS_DISK_ENTRY "init-extends-disk"
#define MOUNTS_IMAGES_ENTRY "init-mounts-images"
#define TAR_END_BYTES 1024
#define REMEDY                                                                                                         \
    "cocoon-qemu boots only container images without a kernel, which vk-cocoon prepares (VK_BOOT_LAYER); use the "     \
    "cocoon CLI for other images"

static const char *const suffixes[LAYER_FILES] = {"squashfs", "vmlinuz", "initrd", "data"};
static char chunk[1 << 18];

static void part_path(char path[PATH_BYTES], const char *image_digest, enum layer_file file) {
    char directory[PATH_BYTES];
    store_dir(directory, LAYERS);
    path_of(path, "%s/%s.%s", directory, image_digest, suffixes[file]);
}

static int open_part(const char *image_digest, enum layer_file file) {
    char directory[PATH_BYTES], name[PATH_BYTES];
    store_dir(directory, LAYERS);
    path_of(name, "%s.%s", image_digest, suffixes[file]);
    return open_file(directory, name, O_RDONLY);
}

int layer_open(const json_t *config, enum layer_file file) {
    return open_part(cc_json_text(config, "image_digest"), file);
}

char *layer_digest(const json_t *config) {
    const char *image = cc_text_or(cc_json_text(config, "image_digest"), "");
    json_t *layer cc_cleanup(cc_json_decref_p) = cc_digest_is_valid(image) ? store_load(LAYERS, image) : NULL;
    if (!cc_json_text(layer, "digest"))
        die("image %s (%s) is not on this host; add it with `image import`",
            cc_text_or(cc_json_text(config, "image"), ""), image);
    return cc_xstrdup(cc_json_text(layer, "digest"));
}

bool layer_data_digest(const char *name, char ret[CC_DIGEST_BYTES]) {
    if (!matches(DATA_NAME_PATTERN, name))
        return false;
    snprintf(ret, CC_DIGEST_BYTES, "sha256:%s", strrchr(name, '-') + 1);
    return true;
}

int layer_open_data(const char *name) {
    char digest[CC_DIGEST_BYTES] = "", path[PATH_BYTES];
    layer_data_digest(name, digest);
    part_path(path, digest, LAYER_DATA);
    if (access(path, F_OK) && errno == ENOENT)
        die("data image %s is not on this host; add it with `image import`", digest);
    return open_part(digest, LAYER_DATA);
}

static bool initramfs_has(const json_t *config, const char *entry) {
    int initramfs cc_cleanup(cc_fd_close_p) = layer_open(config, LAYER_INITRAMFS);
    size_t bytes = (size_t)file_size(initramfs);
    void *content = mmap(NULL, bytes, PROT_READ, MAP_PRIVATE, initramfs, 0);
    if (content == MAP_FAILED)
        die("read the initramfs of image %s: %m", cc_json_text(config, "image_digest"));
    bool has_entry = memmem(content, bytes, entry, strlen(entry) + 1) != NULL;
    munmap(content, bytes);
    return has_entry;
}

bool layer_extends_disk(const json_t *config) {
    return initramfs_has(config, EXTENDS_DISK_ENTRY);
}

bool layer_mounts_images(const json_t *config) {
    return initramfs_has(config, MOUNTS_IMAGES_ENTRY);
}

/* The digest of the disk that the snapshot in the directory was taken with; "" if it names none. Caller frees. */
static char *needed_disk(const char *files) {
    char path[PATH_BYTES];
    path_of(path, "%s/" PLATFORM_FILE, files);
    json_t *machine cc_cleanup(cc_json_decref_p) = read_json(path);
    const char *digest = cc_text_or(cc_json_text(machine, "disk_digest"), "");
    return cc_xstrdup(cc_digest_is_valid(digest) ? digest : "");
}

/* The digest of an image on this host that has the disk, or NULL. Caller frees. */
static char *find_image(const json_t *config, const char *disk) {
    json_t *named cc_cleanup(cc_json_decref_p) =
        store_resolve("images", cc_text_or(cc_json_text(config, "image"), "-"));
    const char *const images[] = {cc_json_text(config, "image_digest"), cc_json_text(named, "id"), disk};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(images); i++) {
        json_t *layer cc_cleanup(cc_json_decref_p) =
            images[i] && cc_digest_is_valid(images[i]) ? store_load(LAYERS, images[i]) : NULL;
        if (layer && cc_text_equal(cc_json_text(layer, "digest"), disk))
            return cc_xstrdup(images[i]);
    }
    return NULL;
}

void layer_choose(json_t *config, const char *files) {
    char *disk cc_cleanup(cc_free_p) = needed_disk(files), *image cc_cleanup(cc_free_p) = find_image(config, disk);
    if (image)
        cc_json_set_text(config, "image_digest", image);
}

int disk_inspect(struct arguments *arguments) {
    char files[PATH_BYTES], path[PATH_BYTES];
    json_t *snapshot cc_cleanup(cc_json_decref_p) = clone_source(arguments, files);
    char *disk cc_cleanup(cc_free_p) = needed_disk(files), *image cc_cleanup(cc_free_p) = find_image(snapshot, disk);
    json_t *shown cc_cleanup(cc_json_decref_p) = json_object();
    char *traits cc_cleanup(cc_free_p) = traits_of_snapshot(files);
    cc_json_set_text_nonempty(shown, "digest", disk);
    cc_json_set_text_nonempty(shown, "platform", traits);
    if (image) {
        int fd cc_cleanup(cc_fd_close_p) = open_part(image, LAYER_DISK);
        part_path(path, image, LAYER_DISK);
        cc_json_set_text(shown, "path", path);
        cc_json_set_int(shown, "size", file_size(fd));
    }
    print_json(shown);
    return 0;
}

static void finish_digest(struct cc_sha256 *hash, char ret[CC_DIGEST_BYTES]) {
    uint8_t sum[CC_SHA256_BYTES];
    cc_sha256_final(hash, sum);
    cc_digest_format(sum, ret);
}

/* Passes stdin on, uncompressed. Returns NULL, or what is wrong with it. */
static const char *feed(int converter, char ret_digest[CC_DIGEST_BYTES]) {
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    gzFile input = gzdopen(dup(STDIN_FILENO), "rb");
    int64_t total = 0, last_zeros = 0;
    int got;
    for (bool is_read = true; (got = gzread(input, chunk, sizeof chunk)) > 0 && total <= IMAGE_BYTES_MAX;
         total += got) {
        /* tar2sqfs would also unpack other compressions, beyond the limit. */
        if (total == 0 && (got < TAR_END_BYTES || memcmp(chunk + 257, "ustar", 5) != 0))
            break;
        int end = got;
        while (end > 0 && chunk[end - 1] == 0)
            end--;
        last_zeros = (end ? 0 : last_zeros) + got - end;
        cc_sha256_update(hash, chunk, (size_t)got);
        is_read = is_read && write_all(converter, chunk, (size_t)got); /* it stops at the end marker */
    }
    bool is_complete = gzclose(input) == Z_OK && got == 0 && last_zeros >= TAR_END_BYTES;
    finish_digest(hash, ret_digest);
    if (total == 0)
        return "not a tar archive; " REMEDY;
    if (total > IMAGE_BYTES_MAX)
        return "larger than 256 GiB";
    return is_complete ? NULL : "the archive is truncated or damaged";
}

/* The options decide the bytes of the disk: after a change, no snapshot of 0.4.0 resumes on a new host. LZ4 is the
 * fastest to read under emulation. */
static void convert(const char *name, int disk, char ret_digest[CC_DIGEST_BYTES]) {
    const char *const words[] = {"tar2sqfs",           "--quiet",          "--force",
                                 "--exportable",       "--compressor=lz4", "--block-size=131072",
                                 "--defaults=mtime=0", JAIL_PATH(3),       NULL};
    int input[2], messages[2];
    if (pipe2(input, O_CLOEXEC))
        die("pipe: %m");
    messages_open(messages);
    pid_t pid = child_start(&(struct child){.words = words,
                                            .files = {input[0], -1, messages[1], disk},
                                            .file_count = 4,
                                            .file_bytes_max = IMAGE_BYTES_MAX});
    close(input[0]);
    const char *problem = feed(input[1], ret_digest);
    close(input[1]);
    if (child_wait(pid) || problem)
        die("import %s: %s%s", name, problem ? "" : "tar2sqfs: ", problem ? problem : messages_read(messages[0]));
}

/* Takes stdin as the disk. The name ends with its digest. */
static void receive(const char *name, int disk, char ret_digest[CC_DIGEST_BYTES]) {
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    int64_t total = 0;
    for (ssize_t got; (got = read(STDIN_FILENO, chunk, sizeof chunk)) != 0; total += got) {
        if (got < 0 || !write_all(disk, chunk, (size_t)got))
            die("import %s: %m", name);
        if (total > IMAGE_BYTES_MAX)
            die("import %s: larger than 256 GiB", name);
        cc_sha256_update(hash, chunk, (size_t)got);
    }
    finish_digest(hash, ret_digest);
    if (!cc_text_ends_with(name, strchr(ret_digest, ':') + 1))
        die("import %s: the disk is truncated or damaged", name);
}

static void extract(const char *name, int disk, const char *path, int into) {
    const char *const words[] = {"rdsquashfs", "--cat", path, JAIL_PATH(3), NULL};
    const char *failure = child_run((struct child){
        .words = words, .files = {-1, into, -1, disk}, .file_count = 4, .file_bytes_max = BOOT_FILE_BYTES_MAX});
    if (failure)
        die("import %s: read %s: %s; " REMEDY, name, path, failure);
}

/* It has no name until it is complete, so a killed import leaves nothing. */
static int create_part(const char *directory) {
    int fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0)
        die("create a file in %s: %m", directory);
    return fd;
}

/* Readable by any QEMU that is given the descriptor, and writable by none. */
static void publish(int fd, const char *directory, const char *image_digest, enum layer_file file) {
    char from[PATH_BYTES], to[PATH_BYTES];
    path_of(from, "/proc/self/fd/%d", fd);
    path_of(to, "%s/%s.%s", directory, image_digest, suffixes[file]);
    if (fchown(fd, geteuid(), getegid()) || fchmod(fd, 0444) || fsync(fd) ||
        (linkat(AT_FDCWD, from, AT_FDCWD, to, AT_SYMLINK_FOLLOW) && errno != EEXIST))
        die("write %s: %m", to);
}

/* The descriptor must be at the start of the disk. */
static void hash_disk(const char *image, int disk, char ret[CC_DIGEST_BYTES]) {
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    for (ssize_t got; (got = read(disk, chunk, sizeof chunk)) != 0; cc_sha256_update(hash, chunk, (size_t)got))
        if (got < 0)
            die("read the disk of image %s: %m", image);
    finish_digest(hash, ret);
}

/* Reads the published file, which may be that of an earlier import. */
static void record_layer(const char *image_digest) {
    int disk cc_cleanup(cc_fd_close_p) = open_part(image_digest, LAYER_DISK);
    char digest[CC_DIGEST_BYTES];
    hash_disk(image_digest, disk, digest);
    json_t *layer cc_cleanup(cc_json_decref_p) = json_pack("{s:s}", "digest", digest);
    store_save(LAYERS, image_digest, layer);
}

/* Until the exit. It keeps a collection from removing files whose image is not yet recorded. */
static void lock_layers(const char *directory, int operation) {
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        die("open %s: %m", directory);
    lock_file(fd, operation);
}

/* It gets no record among the layers, so it is never taken for a root disk with the same bytes. */
static int import_data(const char *name, const char *directory) {
    int disk cc_cleanup(cc_fd_close_p) = create_part(directory);
    char digest[CC_DIGEST_BYTES];
    if (matches(DATA_NAME_PATTERN, name)) {
        receive(name, disk, digest);
    } else {
        convert(name, disk, digest);
        hash_disk(name, disk, digest);
    }
    lock_layers(directory, LOCK_SH);
    publish(disk, directory, digest, LAYER_DATA);
    sync_path(directory);
    store_image("images", name, DATA_TYPE, digest, file_size(disk));
    return 0;
}

int image_import(struct arguments *arguments) {
    expect_words(arguments, 1, "image import NAME < TAR");
    const char *name = arguments->words[0];
    char directory[PATH_BYTES], digest[CC_DIGEST_BYTES];
    store_dir(directory, LAYERS);
    if (matches(DATA_NAME_PATTERN, name) || cc_text_starts_with(name, DATA_TAR_PREFIX))
        return import_data(name, directory);
    int parts[] = {create_part(directory), create_part(directory), create_part(directory)};
    if (matches(DISK_NAME_PATTERN, name))
        receive(name, parts[LAYER_DISK], digest);
    else
        convert(name, parts[LAYER_DISK], digest);
    extract(name, parts[LAYER_DISK], "/.cocoon/cocoon-guest", create_part(directory));
    extract(name, parts[LAYER_DISK], "/boot/vmlinuz-cocoon", parts[LAYER_KERNEL]);
    extract(name, parts[LAYER_DISK], "/boot/initrd.img-cocoon", parts[LAYER_INITRAMFS]);
    lock_layers(directory, LOCK_SH);
    for (enum layer_file file = 0; file < CC_ARRAY_LENGTH(parts); file++)
        publish(parts[file], directory, digest, file);
    sync_path(directory);
    record_layer(digest);
    store_image("images", name, "oci", digest, file_size(parts[LAYER_DISK]));
    return 0;
}

int image_inspect_with_path(struct arguments *arguments) {
    expect_words(arguments, 1, "image inspect IMAGE");
    json_t *image cc_cleanup(cc_json_decref_p) = image_resolve("images", arguments->words[0]);
    char path[PATH_BYTES];
    part_path(path, cc_json_text(image, "id"),
              cc_text_equal(cc_json_text(image, "type"), DATA_TYPE) ? LAYER_DATA : LAYER_DISK);
    cc_json_set_text(image, "path", path);
    print_json(image);
    return 0;
}

int image_tag(struct arguments *arguments) {
    expect_words(arguments, 2, "image tag IMAGE NAME");
    const char *name = arguments->words[1];
    char directory[PATH_BYTES], digest[CC_DIGEST_BYTES];
    store_dir(directory, LAYERS);
    lock_layers(directory, LOCK_SH);
    json_t *image cc_cleanup(cc_json_decref_p) = image_resolve("images", arguments->words[0]);
    if (!cc_text_equal(cc_json_text(image, "type"), DATA_TYPE) || !layer_data_digest(name, digest) ||
        !cc_text_equal(digest, cc_json_text(image, "id")))
        die("tag %s: it must be a data image, and the new name must end with :data- and its digest",
            arguments->words[0]);
    store_image("images", name, DATA_TYPE, digest, cc_json_int(image, "size", 0));
    return 0;
}

/* A damaged list of an imported snapshot must not stop the collection, so it is not validated. */
static void add_mounted(json_t *digests, const json_t *config) {
    const json_t *mounts = cc_json_member(config, MOUNTS_FIELD);
    char digest[CC_DIGEST_BYTES];
    for (size_t i = 0; i < json_array_size(mounts); i++)
        if (layer_data_digest(cc_text_or(cc_json_text(json_array_get(mounts, i), "prepared"), ""), digest))
            cc_json_set_bool(digests, digest, true);
}

static void add_used(json_t *digests, const char *kind, const char *field) {
    json_t *records cc_cleanup(cc_json_decref_p) = store_list(kind);
    for (size_t i = 0; i < json_array_size(records); i++) {
        const json_t *record = json_array_get(records, i), *config = cc_json_member(record, "config");
        cc_json_set_bool(digests, cc_text_or(cc_json_text(config ? config : record, field), ""), true);
        add_mounted(digests, config ? config : record);
    }
}

int layers_collect(void) {
    json_t *used cc_cleanup(cc_json_decref_p) = json_object();
    char directory[PATH_BYTES], path[PATH_BYTES];
    store_dir(directory, LAYERS);
    lock_layers(directory, LOCK_EX);
    store_lock();
    add_used(used, "images", "id");
    add_used(used, "vms", "image_digest");
    add_used(used, "snapshots", "image_digest");
    json_t *files cc_cleanup(cc_json_decref_p) = list_files(directory);
    for (size_t i = 0; i < json_array_size(files); i++) {
        const char *name = json_string_value(json_array_get(files, i));
        if (json_object_getn(used, name, strcspn(name, ".")))
            continue;
        path_of(path, "%s/%s", directory, name);
        remove_tree(path);
    }
    store_unlock();
    return 0;
}

int image_pull(struct arguments *arguments) {
    take_flag(arguments, "--force");
    expect_words(arguments, 1, "image pull IMAGE");
    die("pull %s: not supported: " REMEDY, arguments->words[0]);
}
