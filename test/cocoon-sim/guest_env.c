/* The file /run/cocoon/env of a guest. vk-cocoon's scripts are recognised by their names, and the file is a part of the
 * guest's memory: snapshots and clones have it, a cold boot does not. A guest shows it with `cat /run/cocoon/env` and,
 * in a wrapped command, `printenv NAME`. */
#include "sim.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/json.h"
#include "base/text.h"

#define DIRECTORY "/run/cocoon"
#define SCRIPT_WORDS 5 /* sh -c SCRIPT NAME DIRECTORY */
#define OFFSET 4096    /* in the guest's memory */
#define PRESENT UINT64_C(0x656c69662d766e65)
#define FILE_BYTES ((size_t)256 * 1024)
#define EXIT_INCOMPLETE 73

struct stored {
    uint64_t mark;
    char text[FILE_BYTES]; /* ends with a NUL */
};

static int open_memory(const json_t *vm) {
    char directory[PATH_BYTES], path[PATH_BYTES];
    guest_dir(directory, vm);
    path_of(path, "%s/memory-ranges", directory);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        die("exec: %s: %s", path, strerror(errno));
    return fd;
}

char *guest_env_load(const json_t *vm) {
    struct stored *stored = CC_NEW(struct stored);
    int fd = open_memory(vm);
    bool is_present = pread(fd, stored, sizeof *stored - 1, OFFSET) > 0 && stored->mark == PRESENT;
    char *text = is_present ? cc_xstrdup(stored->text) : NULL;
    close(fd);
    free(stored);
    return text;
}

/* text NULL removes the file. */
static void store(const json_t *vm, const char *text) {
    struct stored *stored = CC_NEW(struct stored);
    int fd = open_memory(vm);
    stored->mark = text ? PRESENT : 0;
    size_t bytes = sizeof stored->mark + (size_t)snprintf(stored->text, FILE_BYTES, "%s", cc_text_or(text, "")) + 1;
    if (pwrite(fd, stored, bytes, OFFSET) != (ssize_t)bytes)
        die("exec: write the guest's memory: %s", strerror(errno));
    close(fd);
    free(stored);
    guest_shell_copy_env(vm);
}

/* Without -i the input is empty, as with the real CLI. */
static int write_file(const json_t *vm, bool has_stdin) {
    char *input cc_cleanup(cc_free_p) = cc_xcalloc(FILE_BYTES, 1);
    size_t count = has_stdin ? fread(input, 1, FILE_BYTES - 1, stdin) : 0;
    char *text = input;
    int64_t size;
    if (!cc_parse_int64(strsep(&text, "\n"), 0, INT64_MAX, &size) || !text || input + count - text != size)
        return EXIT_INCOMPLETE;
    store(vm, text);
    return 0;
}

/* Reads one line `export NAME='...'` as a shell would, and dies on anything that a shell would interpret. */
static const char *read_variable(const char *at, struct cc_buf *name, struct cc_buf *value) {
    const char *equals = strchr(at, '=');
    if (!cc_text_starts_with(at, "export ") || !equals)
        die("exec: " DIRECTORY "/env: a line is not an export");
    at += strlen("export ");
    cc_buf_append(name, at, (size_t)(equals - at));
    for (at = equals + 1; *at != '\n';) {
        const char *end = *at == '\'' ? strchr(at + 1, '\'') : NULL;
        if (cc_text_starts_with(at, "\\'")) {
            cc_buf_putc(value, '\'');
            at += 2;
        } else if (end) {
            cc_buf_append(value, at + 1, (size_t)(end - at - 1));
            at = end + 1;
        } else {
            die("exec: " DIRECTORY "/env: the value of %s is not quoted", name->data);
        }
    }
    return at + 1;
}

static int print_variable(const char *file, const char *wanted) {
    for (const char *at = cc_text_or(file, ""); *at;) {
        struct cc_buf name cc_cleanup(cc_buf_done), value cc_cleanup(cc_buf_done);
        cc_buf_init(&name, FILE_BYTES);
        cc_buf_init(&value, FILE_BYTES);
        at = read_variable(at, &name, &value);
        if (cc_text_equal(name.data, wanted))
            return printf("%s\n", value.data), 0;
    }
    return 1;
}

static bool is_script(int count, char **words, const char *name) {
    return count >= SCRIPT_WORDS && cc_text_equal(words[0], "sh") && cc_text_equal(words[1], "-c") &&
           cc_text_equal(words[3], name) && cc_text_equal(words[4], DIRECTORY);
}

int guest_env_command(const json_t *vm, int *count, char ***words, bool has_stdin) {
    bool writes = is_script(*count, *words, "cocoon-env-write");
    bool removes = is_script(*count, *words, "cocoon-env-remove");
    bool is_wrapped = *count > SCRIPT_WORDS && is_script(*count, *words, "cocoon-env-exec");
    if (writes)
        return write_file(vm, has_stdin);
    if (removes)
        return store(vm, NULL), 0;
    if (is_wrapped) {
        *count -= SCRIPT_WORDS;
        *words += SCRIPT_WORDS;
    }
    if (*count != 2)
        return NOT_AN_ENV_COMMAND;
    bool shows_file = cc_text_equal((*words)[0], "cat") && cc_text_equal((*words)[1], DIRECTORY "/env");
    if (!shows_file && !cc_text_equal((*words)[0], "printenv"))
        return NOT_AN_ENV_COMMAND;
    char *file cc_cleanup(cc_free_p) = guest_env_load(vm);
    if (!shows_file)
        return print_variable(is_wrapped ? file : NULL, (*words)[1]);
    if (!file)
        return fputs("cat: " DIRECTORY "/env: No such file or directory\n", stderr), 1;
    return fputs(file, stdout), 0;
}
