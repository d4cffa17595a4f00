#include "process/trust_variables.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "system/io.h"
#include "system/text.h"

#define FILE_BYTES_MAX ((size_t)1 << 20)
#define HEADING "\n# Cocoon egress CA\n"

static const char *const NAMES[] = {"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "GIT_SSL_CAINFO", "NODE_EXTRA_CA_CERTS"};

struct settings_file {
    const char *path;
    mode_t mode;                     /* of a new file */
    char *(*line)(const char *name); /* the caller frees it */
    const char *overridden;          /* a file whose values this one would override, or NULL */
};

/* With a value, sudo keeps only that value. Otherwise its caller could choose the roots of root's programs. */
static char *sudo_line(const char *name) {
    return cg_format("Defaults env_keep += \"%s=" CG_TRUST_LINK "\"", name);
}

static char *pam_line(const char *name) {
    return cg_format("%s=" CG_TRUST_LINK, name);
}

static char *shell_line(const char *name) {
    return cg_format("export %s=\"${%s-" CG_TRUST_LINK "}\"", name, name);
}

static char *systemd_line(const char *name) {
    return cg_format("[Manager]\nDefaultEnvironment=%s=" CG_TRUST_LINK, name);
}

/* systemd's is the last. */
static const struct settings_file FILES[] = {
    {"/etc/sudoers.d/00-cocoon-ca", 0440, sudo_line, NULL},
    {"/etc/environment", 0644, pam_line, "/etc/security/pam_env.conf"},
    {"/etc/profile.d/00-cocoon-ca.sh", 0644, shell_line, NULL},
    {"/etc/systemd/system.conf.d/00-cocoon-ca.conf", 0644, systemd_line, "/etc/systemd/system.conf"}};

/* "" for a missing file, and NULL for one that must be left alone. */
static char *read_text(const char *path) {
    size_t bytes = 0;
    char *text CG_AUTO_FREE = cg_read_file(AT_FDCWD, path, FILE_BYTES_MAX, &bytes);

    if (!text)
        return errno == ENOENT ? cg_format("%s", "") : NULL;
    return strlen(text) == bytes ? cg_format("%s", text) : NULL;
}

/* Returns whether the file has changed. */
static bool add_lines(struct settings_file file) {
    char *text CG_AUTO_FREE = read_text(file.path);
    char *other CG_AUTO_FREE = file.overridden ? read_text(file.overridden) : NULL;
    const char *heading = HEADING;

    for (size_t i = 0; text && i < CG_LENGTH(NAMES); i++) {
        if (strstr(text, NAMES[i]) || (other && strstr(other, NAMES[i])))
            continue;
        char *line CG_AUTO_FREE = file.line(NAMES[i]);
        char *before CG_AUTO_FREE = text;

        text = cg_format("%s%s%s\n", before, heading, line);
        heading = "";
    }
    if (*heading)
        return false;
    struct stat status;

    if (stat(file.path, &status) < 0)
        status = (struct stat){.st_mode = file.mode};
    return cg_install_text(file.path, text, status.st_mode & ALLPERMS, status.st_uid, status.st_gid) ||
           cg_fail("write %s", file.path);
}

bool cg_trust_save_variables(void) {
    bool has_changed = false;

    for (size_t i = 0; i < CG_LENGTH(FILES); i++)
        has_changed = add_lines(FILES[i]);
    return has_changed;
}

void cg_trust_list_variable_files(struct cg_words *into) {
    for (size_t i = 0; i < CG_LENGTH(FILES); i++)
        cg_words_add(into, FILES[i].path);
}

static void cut(char *start, size_t bytes) {
    memmove(start, start + bytes, strlen(start + bytes) + 1);
}

void cg_trust_remove_variables(char *text) {
    for (size_t i = 0; i < CG_LENGTH(FILES) * CG_LENGTH(NAMES); i++) {
        char *line CG_AUTO_FREE = FILES[i / CG_LENGTH(NAMES)].line(NAMES[i % CG_LENGTH(NAMES)]);
        char *whole CG_AUTO_FREE = cg_format("\n%s\n", line);
        char *found = strstr(text, whole);

        if (found)
            cut(found + 1, strlen(whole) - 1);
    }
    /* The heading's first newline stays if it separates two of the user's lines. */
    for (char *found = text; (found = strstr(found, HEADING));) {
        size_t kept = found > text && found[-1] != '\n' && found[strlen(HEADING)];

        cut(found + kept, strlen(HEADING) - kept);
    }
}

void cg_trust_set_variables(void) {
    if (access(CG_TRUST_LINK, F_OK) < 0)
        return;
    for (size_t i = 0; i < CG_LENGTH(NAMES); i++)
        setenv(NAMES[i], CG_TRUST_LINK, false);
}
