#include "modules/index.h"

#include <fnmatch.h>
#include <string.h>

static char plain(char letter) {
    return letter == '-' ? '_' : letter;
}

/* A '-' in brackets makes a range, and stays. */
static char *normalize(char *pattern) {
    bool is_in_brackets = false;

    for (char *at = pattern; *at; at++) {
        is_in_brackets = *at == '[' || (is_in_brackets && *at != ']');
        if (!is_in_brackets)
            *at = plain(*at);
    }
    return pattern;
}

bool cg_module_is_named(const char *path, const char *name) {
    const char *file = basename(path);

    while (*name && plain(*name) == plain(*file))
        name++, file++;
    return !*name && cg_after(file, ".ko");
}

struct cg_words cg_module_files(const char *list, const char *name) {
    char *text CG_AUTO_FREE = cg_format("%s", list);
    struct cg_words files = {0};

    for (char *rest = text; rest && files.count == 0;) {
        char *needed = cg_field(&rest, "\n"), *path = cg_field(&needed, ":");

        if (!cg_module_is_named(path, name))
            continue;
        for (char *space; needed && (space = strrchr(needed, ' ')); *space = '\0')
            cg_words_add(&files, space + 1);
        cg_words_add(&files, path);
    }
    return files;
}

struct cg_words cg_modules_with_alias(const char *aliases, const char *alias) {
    char *text CG_AUTO_FREE = cg_format("%s", aliases);
    char *wanted CG_AUTO_FREE = normalize(cg_format("%s", alias));
    struct cg_words names = {0};

    for (char *rest = text; rest;) {
        char *name = cg_after(cg_field(&rest, "\n"), "alias "), *pattern = cg_field(&name, " ");

        if (name && fnmatch(normalize(pattern), wanted, 0) == 0)
            cg_words_add(&names, name);
    }
    return names;
}
