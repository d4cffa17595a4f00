#include "process/shell_words.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SCRIPT_WORDS 4

static bool is_script(char *const *argv, const char *name) {
    return argv[0] && argv[1] && argv[2] && argv[3] && cg_equal(argv[0], "sh") && cg_equal(argv[1], "-c") &&
           cg_equal(argv[3], name);
}

struct cg_shell_words cg_shell_words_parse(char *const *argv) {
    struct cg_shell_words words = {.rest = argv};

    if (is_script(argv, "cocoon-enter") && argv[SCRIPT_WORDS] && argv[SCRIPT_WORDS + 1]) {
        words.directory = argv[SCRIPT_WORDS];
        words.rest += SCRIPT_WORDS + 1;
    }
    words.appends_shell = is_script(words.rest, "cocoon-shell");
    if (words.appends_shell)
        words.rest += SCRIPT_WORDS;
    return words;
}

static char *find_program(const char *search_path, const char *name) {
    char *list CG_AUTO_FREE = cg_format("%s", search_path);

    for (char *rest = list; rest;) {
        const char *directory = cg_field(&rest, ":");
        char *path = cg_format("%s/%s", *directory ? directory : ".", name);
        struct stat status;

        if (stat(path, &status) == 0 && S_ISREG(status.st_mode) && access(path, X_OK) == 0)
            return path;
        free(path);
    }
    return NULL;
}

char *cg_shell_find(const char *search_path) {
    char *path = find_program(search_path, "bash");

    if (!path)
        path = find_program(search_path, "sh");
    return path ? path : cg_format("sh");
}
