/* The command line of cocoon-image, which oci/image_merge.h describes. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "merge.h"
#include "sandbox.h"

static const char usage[] =
    "usage: " CC_MERGE_PROGRAM " merge BOOT_LAYER CONFIG_BYTES [LAYER_BYTES...] < BLOBS > TAR.zst\n"
    "       " CC_MERGE_PROGRAM " data CONFIG_BYTES [LAYER_BYTES...] < BLOBS > TAR.zst\n"
    "Merges the layers of a container image, to boot it or to mount its files. vk-cocoon runs it.\n";

static int parse_sizes(char **sizes, size_t count, struct ci_image *image, struct cc_err *err) {
    image->layer_count = count - 1;
    if (image->layer_count > CC_MERGE_LAYERS_MAX)
        return cc_err_set(err, CC_LIMIT, "the image has more than %d layers", CC_MERGE_LAYERS_MAX);
    int64_t offset = 0;
    for (size_t i = 0; i < count; i++) {
        struct ci_extent *extent = i == 0 ? &image->config : &image->layers[i - 1];
        *extent = (struct ci_extent){.fd = STDIN_FILENO, .offset = offset};
        if (!cc_parse_int64(sizes[i], 0, INT64_MAX, &extent->bytes))
            return cc_err_set(err, CC_IO, "the argument \"%s\" is not a size in bytes", sizes[i]);
        if (extent->bytes > CC_MERGE_BYTES_MAX - offset)
            return cc_err_set(err, CC_LIMIT, "the image is larger than %" PRId64 " GiB", CC_MERGE_BYTES_MAX >> 30);
        offset += extent->bytes;
    }
    return 0;
}

static int open_boot_layer(const char *path, struct ci_extent *ret, struct cc_err *err) {
    struct stat status;
    ret->fd = open(path, O_RDONLY | O_CLOEXEC);
    if (ret->fd < 0 || fstat(ret->fd, &status) != 0)
        return cc_err_set(err, CC_IO, "open the boot layer %s: %s", path, strerror(errno));
    ret->bytes = status.st_size;
    return 0;
}

static int merge_in_sandbox(const struct ci_image *image, bool is_data, enum cc_merge_exit *ret, struct cc_err *err) {
    struct ci_output *output cc_cleanup(ci_output_free_p) = ci_output_new(STDOUT_FILENO);
    json_object_seed(0); /* reads /dev/urandom */
    int rc = ci_sandbox_enter(err);
    if (rc == 0)
        rc = is_data ? ci_merge_data(image, CI_LIMITS, output, err) : ci_merge(image, CI_LIMITS, output, ret, err);
    return rc < 0 || *ret == CC_MERGE_UNCHANGED ? rc : ci_output_finish(output, err);
}

/* The message quotes the image, and ends up in events and terminals. */
static void report_failure(struct cc_err *err) {
    for (char *at = err->msg; *at; at++)
        if (*at < ' ' || *at > '~')
            *at = '?';
    fprintf(stderr, "%s\n", err->msg);
}

int main(int argc, char **argv) {
    if (argc == 2 && strcmp(argv[1], "--help") == 0)
        return fputs(usage, stdout) < 0;
    bool is_data = argc > 1 && strcmp(argv[1], "data") == 0;
    int first_size = is_data ? 2 : 3;
    if (argc <= first_size || (!is_data && strcmp(argv[1], "merge") != 0)) {
        fputs(usage, stderr);
        return CC_MERGE_FAILED;
    }
    struct ci_image image = {0};
    struct cc_err err = {0};
    enum cc_merge_exit status = CC_MERGE_PLAIN;
    int rc = parse_sizes(argv + first_size, (size_t)(argc - first_size), &image, &err);
    if (rc == 0 && !is_data)
        rc = open_boot_layer(argv[2], &image.boot_layer, &err);
    if (rc == 0)
        rc = merge_in_sandbox(&image, is_data, &status, &err);
    if (rc < 0) {
        report_failure(&err);
        status = rc == CC_IO ? CC_MERGE_FAILED : CC_MERGE_REJECTED;
    }
    /* Exit handlers, such as that of the leak checker, cannot work in the sandbox. */
    _exit((int)status);
}
