/* The texts that an export parses: lines of the mount table, and files to which the CA was added. */
#include <string.h>

#include "files/mount_table.h"
#include "fuzz/fuzz.h"
#include "process/trust.h"
#include "system/text.h"

#define BLOCK CG_TRUST_BEGIN "\x01 certificate\n" CG_TRUST_END

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *line CG_AUTO_FREE = fuzz_line(&input);
    char *text CG_AUTO_FREE = fuzz_rest(&input, NULL);
    size_t length = strlen(line);
    struct cg_mount_line mount;

    if (cg_mount_line_parse(line, &mount))
        fuzz_require(mount.point[0] == '/' && strlen(mount.source) + strlen(mount.point) < length);
    char *rest CG_AUTO_FREE = cg_trust_remove(text);
    char *merged CG_AUTO_FREE = cg_trust_merge(text, BLOCK);
    char *cleaned CG_AUTO_FREE = cg_trust_remove(merged);

    fuzz_require(strlen(rest) <= strlen(text) + 1);
    fuzz_require(strchr(text, '\x01') || !strchr(cleaned, '\x01'));
    return 0;
}
