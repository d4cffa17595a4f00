/* Runs one of Debian's programs with Debian's libraries, on any distribution and from any directory.
 * Called through a link NAME, TOOLS/launcher runs TOOLS/libexec/NAME with the loader and libraries in TOOLS/lib. */
#include <err.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define EXIT_CANNOT_RUN 126

static char *join(const char *directory, const char *folder, const char *name) {
    char *path = NULL;

    if (asprintf(&path, "%s/%s/%s", directory, folder, name) < 0)
        err(EXIT_CANNOT_RUN, "%s", name);
    return path;
}

int main(int argc, char **argv) {
    static char self[PATH_MAX], flag[] = "--library-path";
    char **words = calloc((size_t)argc + 4, sizeof *words);

    if (argc < 1 || !words || readlink("/proc/self/exe", self, sizeof self - 1) < 0)
        err(EXIT_CANNOT_RUN, "read /proc/self/exe");
    const char *tools = dirname(self);

    words[0] = join(tools, "lib", "ld.so");
    words[1] = flag;
    words[2] = join(tools, "lib", "");
    words[3] = join(tools, "libexec", basename(argv[0]));
    memcpy(words + 4, argv + 1, (size_t)argc * sizeof *words);
    /* The host's own extensions and settings may be those of other versions. */
    if (setenv("XTABLES_LIBDIR", join(tools, "lib", "xtables"), 1) == 0 &&
        setenv("MKE2FS_CONFIG", join(tools, "lib", "mke2fs.conf"), 1) == 0)
        execv(words[0], words);
    err(EXIT_CANNOT_RUN, "run %s", words[3]);
}
