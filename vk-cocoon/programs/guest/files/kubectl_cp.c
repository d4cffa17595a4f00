#include "files/kubectl_cp.h"

#include <string.h>
#include <sys/stat.h>

#include "files/tree.h"
#include "files/unpack.h"
#include "system/io.h"

static int test_directory(char *const *argv) {
    struct stat status;

    return stat(argv[2], &status) < 0 || !S_ISDIR(status.st_mode);
}

/* kubectl expects the names that tar gives: without a leading / or ../ */
static int pack(char *const *argv) {
    const char *name = argv[3];

    while (name[0] == '/' || cg_after(name, "../"))
        name = strchr(name, '/') + 1;
    return !cg_tree_pack(argv[3], name[0] ? name : ".", CG_PACK_PLAIN);
}

static int unpack(char *const *argv) {
    while (*argv && !cg_equal(*argv, "-C"))
        argv++;
    if (*argv && chdir(argv[1]) < 0)
        return !cg_fail("enter %s", argv[1]);
    return !cg_unpack(cg_write_replacing);
}

static bool matches(char *const *argv, const char *pattern) {
    char *copy CG_AUTO_FREE = cg_format("%s", pattern);
    char *rest = copy;

    for (; *argv && rest; argv++) {
        const char *word = cg_field(&rest, " ");

        if (!cg_equal(word, "*") && !cg_equal(word, *argv))
            return false;
    }
    return !*argv && !rest;
}

cg_tool *cg_kubectl_cp_tool(char *const *argv) {
    static const struct {
        const char *pattern;
        cg_tool *tool;
    } commands[] = {{"test -d *", test_directory},
                    {"tar cf - *", pack},
                    {"tar -xmf -", unpack},
                    {"tar -xmf - -C *", unpack},
                    {"tar --no-same-permissions --no-same-owner -xmf -", unpack},
                    {"tar --no-same-permissions --no-same-owner -xmf - -C *", unpack}};

    for (size_t i = 0; i < CG_LENGTH(commands); i++) {
        if (matches(argv, commands[i].pattern))
            return commands[i].tool;
    }
    return NULL;
}
