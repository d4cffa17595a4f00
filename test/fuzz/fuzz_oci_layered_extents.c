/* A list of extents, as it is and with a correct checksum appended. One that is accepted is ordered and within its
 * file, and reads the same after it is written again. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/file.h"
#include "fuzz.h"
#include "oci/layered_extents.h"

static void check(int fd) {
    struct cc_layered_extents extents cc_cleanup(cc_layered_extents_done) = {0};
    struct cc_layered_extents again cc_cleanup(cc_layered_extents_done) = {0};
    int64_t end = 0;
    if (cc_layered_extents_read(fd, &extents, NULL) != 0)
        return;
    int copy cc_cleanup(cc_fd_close_p) = memfd_create("copy", MFD_CLOEXEC);
    fuzz_require(cc_layered_extents_write(&extents, copy, NULL) == 0);
    fuzz_require(cc_layered_extents_read(copy, &again, NULL) == 0);
    fuzz_require(again.count == extents.count && again.file_bytes == extents.file_bytes);
    for (size_t i = 0; i < extents.count; i++) {
        const struct cc_layered_extent *extent = &extents.items[i];
        fuzz_require(extent->offset >= end && extent->length > 0 && extent->delta_offset >= CC_LAYERED_ZERO);
        end = extent->offset + extent->length;
        fuzz_require(end <= extents.file_bytes && cc_layered_extents_find(&extents, end - 1) == i);
        fuzz_require(memcmp(extent, &again.items[i], sizeof *extent) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    int fd cc_cleanup(cc_fd_close_p) = memfd_create("extents", MFD_CLOEXEC);
    uint8_t checksum[CC_SHA256_BYTES];
    fuzz_require(write(fd, data, size) == (ssize_t)size);
    check(fd);
    cc_sha256_of(data, size, checksum);
    fuzz_require(write(fd, checksum, sizeof checksum) == (ssize_t)sizeof checksum);
    check(fd);
    return 0;
}
