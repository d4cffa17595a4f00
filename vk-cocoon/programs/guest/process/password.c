#include "process/password.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "process/user.h"
#include "system/io.h"
#include "system/text.h"

char *cg_password_remove(const char *accounts) {
    const char *password = cg_after(accounts, "root:"), *line = strstr(accounts, "\nroot:");

    if (!password && line)
        password = line + strlen("\nroot:");
    if (!password || *password == '*' || *password == '!' || cg_after(password, "x:"))
        return NULL;
    return cg_format("%.*s*%s", (int)(password - accounts), accounts, password + strcspn(password, ":\n"));
}

static bool lock_in(const char *path) {
    char *old CG_AUTO_FREE = cg_read_file(AT_FDCWD, path, CG_ACCOUNTS_BYTES_MAX, NULL);

    if (!old)
        return errno == ENOENT || cg_fail("read %s", path);
    char *text CG_AUTO_FREE = cg_password_remove(old);

    if (!text)
        return true;
    char *draft CG_AUTO_FREE = cg_format("%s.XXXXXX", path);
    int fd CG_AUTO_CLOSE = mkostemp(draft, O_CLOEXEC);
    struct stat status;

    if (fd >= 0 && stat(path, &status) == 0 && cg_write_all(fd, text, strlen(text)) &&
        fchown(fd, status.st_uid, status.st_gid) == 0 && fchmod(fd, status.st_mode & ALLPERMS) == 0 &&
        rename(draft, path) == 0)
        return true;
    cg_fail("remove root's password from %s", path);
    if (fd >= 0)
        unlink(draft);
    return false;
}

bool cg_lock_root(void) {
    return lock_in("/etc/shadow") && lock_in("/etc/passwd");
}
