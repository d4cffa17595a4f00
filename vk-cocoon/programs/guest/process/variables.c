#include "process/variables.h"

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

bool cg_variables_parse(char *text, struct cg_words *into) {
    while (*text) {
        char *name = cg_after(text, "export ");
        size_t length = name ? strcspn(name, "=' \n") : 0;

        if (length == 0 || !(text = cg_after(name + length, "='")))
            return false;
        char *to = name + length + 1;

        while (*text != '\'' || text[1] != '\n') {
            char *next = *text == '\'' ? cg_after(text, "'\\''") : text + 1;

            if (!*text || !next)
                return false;
            *to++ = *text;
            text = next;
        }
        *to = '\0';
        text += 2;
        cg_words_add(into, name);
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
