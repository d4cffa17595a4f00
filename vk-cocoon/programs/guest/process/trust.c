#include "process/trust.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "process/leader.h"
#include "process/spawn.h"
#include "process/trust_variables.h"
#include "system/io.h"

#define RELOAD_MS 5000 /* the node waits twice as long for the whole call */
enum { EXIT_NOT_WRITTEN = 72, EXIT_INCOMPLETE };

/* The first of each list is Debian's and Alpine's, and is created in an image that lacks it. */
static const char *const BUNDLES[] = {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                                      "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem",
                                      "/etc/ssl/cert.pem"};
static const char *const ANCHORS[] = {"/usr/local/share/ca-certificates", "/etc/pki/ca-trust/source/anchors",
                                      "/etc/pki/trust/anchors", "/etc/ca-certificates/trust-source/anchors"};

char *cg_trust_merge(const char *bundle, const char *block) {
    char *lines CG_AUTO_FREE = cg_format("%s%s", bundle, *bundle && strchr(bundle, '\0')[-1] != '\n' ? "\n" : "");
    char *merged = cg_resize(NULL, strlen(lines) + strlen(block) + 1), *to = merged;
    bool is_in_block = false;

    for (const char *line = lines, *next; *line; line = next) {
        next = line + strcspn(line, "\n") + 1;
        if (cg_after(line, CG_TRUST_BEGIN)) {
            to = stpcpy(to, block);
            block = "";
            is_in_block = true;
        } else if (is_in_block) {
            is_in_block = !cg_after(line, CG_TRUST_END);
        } else {
            to = mempcpy(to, line, (size_t)(next - line));
        }
    }
    memcpy(to, block, strlen(block) + 1);
    return merged;
}

/* An unchanged file is not written, since the disk may be full. */
static bool put_block(const char *path, const char *block) {
    size_t bytes = 0;
    char *old CG_AUTO_FREE =
        cg_make_path(path, S_IFREG) ? cg_read_file(AT_FDCWD, path, CG_TRUST_BYTES_MAX, &bytes) : NULL;

    if (!old || strlen(old) != bytes)
        return cg_fail("read %s as text", path);
    char *merged CG_AUTO_FREE = cg_trust_merge(old, block);

    return cg_equal(merged, old) || cg_install_text(path, merged, 0644, 0, 0) || cg_fail("write %s", path);
}

static char *anchor_in(const char *directory) {
    return cg_format("%s/" CG_TRUST_ANCHOR ".crt", directory);
}

void cg_trust_list_files(struct cg_words *into) {
    for (size_t i = 0; i < CG_LENGTH(BUNDLES); i++)
        cg_words_add(into, BUNDLES[i]);
    for (size_t i = 0; i < CG_LENGTH(ANCHORS); i++) {
        char *path CG_AUTO_FREE = anchor_in(ANCHORS[i]);

        cg_words_add(into, path);
    }
    cg_trust_list_variable_files(into);
}

char *cg_trust_remove(const char *text) {
    char *rest = strstr(text, CG_TRUST_BEGIN) ? cg_trust_merge(text, "") : cg_format("%s", text);

    cg_trust_remove_variables(rest);
    return rest;
}

/* They matter only to a later rebuild of the bundles, and /usr may be read-only, so a failure is only printed. */
static void put_anchors(const char *block) {
    for (size_t i = 0; i < CG_LENGTH(ANCHORS); i++) {
        char *path CG_AUTO_FREE = anchor_in(ANCHORS[i]);

        if (i == 0 || access(ANCHORS[i], F_OK) == 0)
            put_block(path, block);
    }
}

static bool put_link(const char *bundle) {
    char target[PATH_MAX] = "";

    if (readlink(CG_TRUST_LINK, target, sizeof target - 1) > 0 && cg_equal(target, bundle))
        return true;
    unlink(CG_TRUST_LINK ".new");
    return (cg_make_path(CG_TRUST_DIRECTORY, S_IFDIR) && symlink(bundle, CG_TRUST_LINK ".new") == 0 &&
            rename(CG_TRUST_LINK ".new", CG_TRUST_LINK) == 0) ||
           cg_fail("create " CG_TRUST_LINK);
}

static bool put_bundles(const char *block) {
    const char *first = NULL;

    for (size_t i = 0; i < CG_LENGTH(BUNDLES); i++) {
        if (access(BUNDLES[i], F_OK) < 0)
            continue;
        if (!put_block(BUNDLES[i], block))
            return false;
        first = first ? first : BUNDLES[i];
    }
    return first ? put_link(first) : put_block(BUNDLES[0], block) && put_link(BUNDLES[0]);
}

/* A slow reload continues in the background. */
static void reload_systemd(const struct cg_guest *guest) {
    char program[] = "systemctl", verb[] = "daemon-reload";
    struct cg_spawn spawn = {.argv = (char *[]){program, verb, NULL},
                             .directory = "/",
                             .user = "0",
                             .streams = {guest->null, guest->null, guest->null}};
    struct cg_spawn_error error;
    struct cg_child child;

    if (cg_spawn(guest, &spawn, &child, &error) && cg_await_readable(child.fd, cg_now_ms() + RELOAD_MS))
        cg_child_wait(&child);
}

int cg_trust(const struct cg_guest *guest, size_t count, char **words) {
    char *block CG_AUTO_FREE = cg_read_all(STDIN_FILENO, CG_TRUST_BYTES_MAX, NULL);
    const char *end = block ? strstr(block, "\n" CG_TRUST_END) : NULL;

    (void)count, (void)words;
    if (!end || !cg_after(block, CG_TRUST_BEGIN) || !cg_equal(end + 1, CG_TRUST_END))
        return EXIT_INCOMPLETE;
    put_anchors(block);
    if (!put_bundles(block))
        return EXIT_NOT_WRITTEN;
    if (cg_trust_save_variables() && cg_leader_load(guest).is_init)
        reload_systemd(guest);
    return 0;
}
