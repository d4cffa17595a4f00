#include "process/variables.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "process/user.h"
#include "system/io.h"

#define FILE_NAME "env"
#define LOCK_NAME "variables.lock"
#define SIZE_LINE_BYTES 16
enum { EXIT_NOT_IN_MEMORY = 71, EXIT_NOT_WRITTEN, EXIT_INCOMPLETE };

static int hex_value(char digit) {
    return digit <= '9' ? digit - '0' : tolower((unsigned char)digit) - 'a' + 10;
}

/* These two turn the text into NAME=VALUE in place, and return the next line, or NULL if this one is malformed. */
static char *decode_export(char *name) {
    size_t length = strcspn(name, "=' \n");
    char *text = cg_after(name + length, "='");

    if (length == 0 || !text)
        return NULL;
    char *to = name + length + 1;

    while (*text != '\'' || text[1] != '\n') {
        char *next = *text == '\'' ? cg_after(text, "'\\''") : text + 1;

        if (!*text || !next)
            return NULL;
        *to++ = *text;
        text = next;
    }
    *to = '\0';
    return text + 2;
}

static char *decode_comment(char *name) {
    char *text = name, *to = name;

    for (; *text != '\n'; text++) {
        char byte = *text;

        if (byte == '%') {
            if (!isxdigit((unsigned char)text[1]) || !isxdigit((unsigned char)text[2]))
                return NULL;
            byte = (char)((hex_value(text[1]) * 16) + hex_value(text[2]));
            text += 2;
        }
        if (!byte)
            return NULL;
        *to++ = byte;
    }
    *to = '\0';
    return name[0] != '=' && strchr(name, '=') ? text + 1 : NULL;
}

bool cg_variables_parse(char *text, struct cg_words *into) {
    while (*text) {
        char *exported = cg_after(text, "export "), *other = cg_after(text, "#variable ");

        text = exported ? decode_export(exported) : other ? decode_comment(other) : NULL;
        if (!text)
            return false;
        cg_words_add(into, exported ? exported : other);
    }
    return true;
}

void cg_variables_load(const struct cg_guest *guest, struct cg_words *into) {
    const char *path = guest->is_hosted ? "/run/cocoon/" FILE_NAME : FILE_NAME;
    char *text CG_AUTO_FREE = cg_read_file(guest->variables, path, CG_VARIABLES_BYTES_MAX, NULL);

    if (text)
        cg_variables_parse(text, into);
}

bool cg_variables_exist(const struct cg_guest *guest) {
    return faccessat(guest->variables, FILE_NAME, F_OK, 0) == 0;
}

int cg_env_write(const struct cg_guest *guest, size_t count, char **words) {
    size_t bytes = 0;
    char *input CG_AUTO_FREE = cg_read_all(STDIN_FILENO, CG_VARIABLES_BYTES_MAX + SIZE_LINE_BYTES, &bytes);
    char *content = input;
    struct cg_user user;
    uint64_t size;

    (void)count, (void)words;
    if (guest->variables < 0)
        return EXIT_NOT_IN_MEMORY;
    if (!cg_parse_number(cg_field(&content, "\n"), CG_VARIABLES_BYTES_MAX, &size) || !content ||
        size != bytes - (size_t)(content - input))
        return EXIT_INCOMPLETE;
    uid_t owner = cg_user_find(guest->image.user, &user) ? user.uid : 0;
    int lock CG_AUTO_CLOSE = cg_lock(guest->state, LOCK_NAME, true);

    /* The file has its owner before it has its name, since a running program may be waiting for it. */
    if (lock >= 0 && cg_replace_file(guest->variables, FILE_NAME ".next", content, size) &&
        fchownat(guest->variables, FILE_NAME ".next", owner, 0, AT_SYMLINK_NOFOLLOW) == 0 &&
        fchmod(guest->variables, owner == 0 ? 0700 : 0711) == 0 &&
        renameat(guest->variables, FILE_NAME ".next", guest->variables, FILE_NAME) == 0)
        return 0;
    cg_fail("write the pod's variables");
    return EXIT_NOT_WRITTEN;
}

int cg_env_remove(const struct cg_guest *guest, size_t count, char **words) {
    static const char *const names[] = {FILE_NAME, FILE_NAME ".next", FILE_NAME ".next.new"};
    int lock CG_AUTO_CLOSE = cg_lock(guest->state, LOCK_NAME, true);

    (void)count, (void)words;
    for (size_t i = 0; guest->variables >= 0 && i < CG_LENGTH(names); i++) {
        if (lock < 0 || (unlinkat(guest->variables, names[i], 0) < 0 && errno != ENOENT)) {
            cg_fail("remove the pod's variables");
            return EXIT_NOT_WRITTEN;
        }
    }
    return 0;
}
