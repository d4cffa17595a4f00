#include "modules/modprobe.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

#include "modules/index.h"
#include "system/guest.h"
#include "system/io.h"

/* MODULE_INIT_COMPRESSED_FILE, which headers before Linux 5.17 lack. */
#define KERNEL_DECOMPRESSES 4

/* As in distributions. Otherwise the module creates dummy0, and the `ip link add dummy0` that loaded it fails. */
static const char *default_parameters(const char *path) {
    static const char *const defaults[][2] = {
        {"dummy", "numdummies=0"}, {"bonding", "max_bonds=0"}, {"ifb", "numifbs=0"}};

    for (size_t i = 0; i < CG_LENGTH(defaults); i++) {
        if (cg_module_is_named(path, defaults[i][0]))
            return defaults[i][1];
    }
    return "";
}

/* The kernel would find that out only after it has decompressed the file. */
static bool is_loaded(const char *path) {
    char *state_path CG_AUTO_FREE =
        cg_format("/sys/module/%.*s/initstate", (int)strcspn(basename(path), "."), basename(path));

    for (char *dash; (dash = strchr(state_path, '-'));)
        *dash = '_';
    char *state CG_AUTO_FREE = cg_read_file(AT_FDCWD, state_path, (size_t)getpagesize(), NULL);

    return state && cg_equal(state, "live\n");
}

static bool insert(int directory, const char *path, const char *parameters) {
    if (is_loaded(path))
        return true;
    char *all CG_AUTO_FREE = cg_format("%s%s", default_parameters(path), parameters);
    int fd CG_AUTO_CLOSE = openat(directory, path, O_RDONLY | O_CLOEXEC);
    int flags = strstr(basename(path), ".ko.") ? KERNEL_DECOMPRESSES : 0;

    if (fd < 0 || (syscall(SYS_finit_module, fd, all, flags) < 0 && errno != EEXIST))
        return cg_fail("load the module %s", path);
    /* The kernel has its own copy. */
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return true;
}

static struct cg_words look_up(int directory, const char *index, struct cg_words (*find)(const char *, const char *),
                               const char *name) {
    char *text CG_AUTO_FREE = cg_read_file(directory, index, CG_MODULE_INDEX_BYTES_MAX, NULL);

    return find(text ? text : "", name);
}

enum outcome { UNKNOWN, FAILED, LOADED };

static enum outcome load_by_name(int directory, const char *name, const char *parameters) {
    struct cg_words files = look_up(directory, "modules.dep", cg_module_files, name);
    enum outcome outcome = files.count > 0 ? LOADED : UNKNOWN;

    for (size_t i = 0; i < files.count && outcome == LOADED; i++)
        outcome = insert(directory, files.items[i], i + 1 == files.count ? parameters : "") ? LOADED : FAILED;
    cg_words_done(&files);
    return outcome;
}

/* Of several modules for one cipher, only some suit the processor. One is enough. */
static enum outcome load_by_alias(int directory, const char *alias, const char *parameters) {
    struct cg_words names = look_up(directory, "modules.alias", cg_modules_with_alias, alias);
    enum outcome best = UNKNOWN;

    for (size_t i = 0; i < names.count; i++) {
        enum outcome outcome = load_by_name(directory, names.items[i], parameters);

        if (outcome > best)
            best = outcome;
    }
    cg_words_done(&names);
    return best;
}

static bool is_built_in(int directory, const char *name) {
    struct cg_words files = look_up(directory, "modules.builtin", cg_module_files, name);
    bool is_listed = files.count > 0;

    cg_words_done(&files);
    return is_listed;
}

static bool load(int directory, const char *name, const char *parameters) {
    enum outcome outcome = load_by_name(directory, name, parameters);

    if (outcome == UNKNOWN)
        outcome = load_by_alias(directory, name, parameters);
    if (outcome == UNKNOWN && is_built_in(directory, name))
        outcome = LOADED;
    if (outcome == UNKNOWN)
        fprintf(stderr, "cocoon-guest: load the module %s: not in " CG_MODULES_PATH "\n", name);
    return outcome == LOADED;
}

/* The kernel passes "-q --", and container engines "-va". */
static bool is_harmless_option(const char *word) {
    return word[0] == '-' && !word[strspn(word, "-abqsv")];
}

static int print_usage(void) {
    fputs("cocoon-guest: usage: " CG_MODPROBE_PATH " MODULE [PARAMETER=VALUE]...; for more, install kmod\n", stderr);
    return CG_EXIT_USAGE;
}

int cg_modprobe(size_t count, char **words) {
    size_t kept = 0;

    for (size_t i = 0; i < count; i++) {
        if (words[i][0] != '-')
            words[kept++] = words[i];
        else if (!is_harmless_option(words[i]))
            return print_usage();
    }
    if (kept == 0)
        return print_usage();
    int directory CG_AUTO_CLOSE = open(CG_MODULES_PATH, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool are_loaded = directory >= 0 || cg_fail("open " CG_MODULES_PATH);

    for (size_t i = 0; directory >= 0 && i < kept;) {
        const char *name = words[i++];
        char *parameters CG_AUTO_FREE = cg_format("%s", "");

        for (; i < kept && strchr(words[i], '='); i++) {
            char *earlier CG_AUTO_FREE = parameters;

            parameters = cg_format("%s %s", earlier, words[i]);
        }
        are_loaded &= load(directory, name, parameters);
    }
    return !are_loaded;
}
