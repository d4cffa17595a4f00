#include "machine/program.h"

#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/util.h"
#include "machine/bundle.h"

#define LOADER "/lib64/ld-linux-x86-64.so.2"
#define LIBRARIES "/lib"
#define FIRMWARE "share/{qemu,seabios}/{bios-256k,linuxboot_dma,kvmvapic}.bin"

/* Patterns of the files that programs open. A relative one starts at the parent of the program's directory. */
static const struct {
    const char *program, *pattern;
} data_files[] = {
    {QEMU_PROGRAM, FIRMWARE},
    {QEMU_PROGRAM, "{lib,lib64,lib/x86_64-linux-gnu}/qemu/accel-tcg-x86_64.so"},
    {"mkfs.ext4", "/etc/mke2fs.conf"},
};

static void add_bundle(json_t *mounts) {
    static const char *const directories[] = {"/etc", "/lib64", "/usr"};
    char bundle[PATH_BYTES], source[PATH_BYTES];
    if (fcntl(bundle_hold(bundle), F_SETFD, 0))
        die("hold %s: %m", bundle);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(directories); i++) {
        path_of(source, "%s%s", bundle, directories[i]);
        cc_json_set_text(mounts, directories[i], source);
    }
    setenv("PATH", SYSTEM_PATH, 1);
}

/* Without symbolic links. Caller frees. */
static char *find_program(const char *name) {
    char *list cc_cleanup(cc_free_p) = cc_xstrdup(env_or("PATH", SYSTEM_PATH));
    for (char *rest = list, *directory; (directory = strsep(&rest, ":"));) {
        char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", directory, name);
        char *real = access(path, X_OK) == 0 ? realpath(path, NULL) : NULL;
        if (real)
            return real;
    }
    die("run %s: not found; " INSTALL_REMEDY, name);
}

static void refuse_script(const char *program) {
    char start[3] = "";
    int fd cc_cleanup(cc_fd_close_p) = open(program, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && read(fd, start, 2) == 2 && cc_text_equal(start, "#!"))
        die("run %s: it is a script, and the jail has no shell; put the program itself first in PATH", program);
}

/* line: "\tNAME => PATH (ADDRESS)". Other lines describe the loader and the vDSO. */
static void add_library(json_t *mounts, char *line) {
    char target[PATH_BYTES], *arrow = strstr(line, " => /"), *end = strrchr(line, ' ');
    if (!arrow)
        return;
    *arrow = *end = '\0';
    path_of(target, LIBRARIES "/%s", basename(line + 1));
    cc_json_set_text(mounts, target, arrow + strlen(" => "));
}

/* glibc loads libgcc_s when a thread exits. The loader fails for a static program, which needs no libraries; any
 * other program then reports what it lacks when it starts. */
static void add_libraries(json_t *mounts, const char *program) {
    int ends[2];
    pid_t pid = pipe2(ends, O_CLOEXEC) ? -1 : fork();
    if (pid == 0) {
        dup2(ends[1], STDOUT_FILENO);
        execl(LOADER, LOADER, "--preload", "libgcc_s.so.1", "--list", program, NULL);
        _exit(1);
    }
    FILE *listed = pid < 0 ? NULL : fdopen(ends[0], "r");
    if (!listed)
        die("list the libraries of %s: %m", program);
    close(ends[1]);
    for (char line[PATH_BYTES]; fgets(line, sizeof line, listed);)
        add_library(mounts, line);
    fclose(listed);
    waitpid(pid, NULL, 0);
    cc_json_set_text(mounts, LOADER, LOADER);
    setenv("LD_LIBRARY_PATH", LIBRARIES, 1);
}

static void add_matches(json_t *mounts, const char *prefix, const char *pattern) {
    char path[PATH_BYTES];
    glob_t found;
    path_of(path, "%s/%s", prefix, pattern);
    if (glob(*pattern == '/' ? pattern : path, GLOB_BRACE, NULL, &found))
        return;
    for (size_t i = 0; i < found.gl_pathc; i++)
        if (access(found.gl_pathv[i], F_OK) == 0) /* not a dangling link */
            cc_json_set_text(mounts, found.gl_pathv[i], found.gl_pathv[i]);
    globfree(&found);
}

/* The program keeps its directory, from which QEMU finds its data. */
static void add_distribution(json_t *mounts, const char *name) {
    char *program cc_cleanup(cc_free_p) = find_program(name), *copy cc_cleanup(cc_free_p) = cc_xstrdup(program);
    char target[PATH_BYTES], *directory = dirname(copy);
    refuse_script(program);
    path_of(target, "%s/%s", directory, name);
    cc_json_set_text(mounts, target, program);
    setenv("PATH", directory, 1);
    add_libraries(mounts, program);
    const char *prefix = dirname(directory);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(data_files); i++)
        if (cc_text_equal(data_files[i].program, name))
            add_matches(mounts, prefix, data_files[i].pattern);
}

json_t *program_prepare(const char *name) {
    json_t *mounts = json_object();
    if (bundle_is_installed())
        add_bundle(mounts);
    else
        add_distribution(mounts, name);
    return mounts;
}
