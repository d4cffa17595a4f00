#include "data_images.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "sim.h"

#define DATA_BYTES_MAX ((size_t)128 << 20)

static void import(const char *name, const char *directory) {
    char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(DATA_BYTES_MAX);
    size_t count = fread(bytes, 1, DATA_BYTES_MAX, stdin);
    char digest[CC_DIGEST_BYTES];

    if (!feof(stdin))
        die("import %s: the simulated host takes at most 128 MiB", name);
    cc_digest_of(bytes, count, digest);
    int file cc_cleanup(cc_fd_close_p) = open_file(directory, digest, O_WRONLY | O_CREAT);

    if (!write_all(file, bytes, count))
        die("import %s: %m", name);
    store_image("images", name, "data", digest, (int64_t)count);
}

bool data_image_answers(int argc, char **argv) {
    char directory[PATH_BYTES], path[PATH_BYTES];

    if (argc < 4 || !cc_text_equal(argv[1], "image") || !matches("^(import|inspect|tag)$", argv[2]) ||
        !matches("^(prepared\\.invalid/data:|prepared-images:data-)", argv[3]))
        return false;
    store_dir(directory, "data");
    if (cc_text_equal(argv[2], "import")) {
        import(argv[3], directory);
        return true;
    }
    json_t *image cc_cleanup(cc_json_decref_p) = image_resolve("images", argv[3]);

    if (cc_text_equal(argv[2], "tag")) {
        store_image("images", cc_text_or(argv[4], ""), "data", cc_json_text(image, "id"),
                    cc_json_int(image, "size", 0));
        return true;
    }
    path_of(path, "%s/%s", directory, cc_json_text(image, "id"));
    cc_json_set_text(image, "path", path);
    print_json(image);
    return true;
}
