/* Any tar header that is read survives being written and read again. Nothing is extracted. */
#include <sys/mman.h>

#include "files/tar.h"
#include "fuzz/fuzz.h"
#include "system/io.h"
#include "system/text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    int fd CG_AUTO_CLOSE = memfd_create("archive", 0);
    struct cg_tar_entry entry, again;

    fuzz_require(cg_write_all(fd, data, size) && lseek(fd, 0, SEEK_SET) == 0);
    while (cg_tar_read_header(fd, &entry) && entry.type != CG_TAR_END) {
        int copy CG_AUTO_CLOSE = memfd_create("copy", 0);
        FILE *stream = fdopen(dup(copy), "w");

        fuzz_require(stream && cg_tar_write_header(stream, &entry) && fclose(stream) == 0);
        fuzz_require(lseek(copy, 0, SEEK_SET) == 0 && cg_tar_read_header(copy, &again));
        fuzz_require(cg_equal(entry.name, again.name) && cg_equal(entry.target, again.target));
        fuzz_require(entry.type == again.type && entry.size == again.size && entry.mode == again.mode &&
                     entry.modified_s == again.modified_s);
    }
    return 0;
}
