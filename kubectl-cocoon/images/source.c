#include "images/source.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <unistd.h>

#include "aio/process.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/notice.h"
#include "images/directory.h"

#define TERM_GRACE_MS 2000
#define OPEN_DIRECTORIES_MAX 8
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

int kc_run_tool(struct kc_app *app, const char *const *argv, const char **ret_output, struct cc_err *err) {
    const struct cc_process_options options = {.argv = argv, .term_grace_ms = TERM_GRACE_MS};
    struct cc_buf output cc_cleanup(cc_buf_done) = {0};
    struct cc_buf errors cc_cleanup(cc_buf_done) = {0};
    struct cc_exit result = {0};

    cc_buf_init(&output, KC_TOOL_OUTPUT_BYTES_MAX);
    cc_buf_init(&errors, KC_TOOL_OUTPUT_BYTES_MAX);
    struct kc_notice notice cc_cleanup(kc_notice_end);

    kc_notice_begin(&notice, app->progress, "%s, which may take minutes for a large image", argv[0]);
    int rc = cc_process_run_with(&options, NULL, 0, &output, &errors, &result, err);

    if (rc == CC_NOT_FOUND || rc == CC_DENIED)
        return cc_err_set(err, CC_UNSUPPORTED, "%s is not installed", argv[0]);
    if (rc != 0)
        return rc;
    char *cause cc_cleanup(cc_free_p) = cc_text_trim(errors.data);
    const char *last_line = strrchr(cause, '\n');

    if (result.status != 0)
        return cc_err_set(err, CC_IO, "%s: %s", argv[0], last_line ? last_line + 1 : cc_text_or(cause, "it failed"));
    if (ret_output)
        *ret_output = cc_arena_strdup(&app->arena, output.data);
    return 0;
}

/* The engine's own client knows the user's context and the daemon's API version, which skopeo does not. */
CC_YIELDS static int save_from_engine(struct kc_app *app, const char *image, const char *path, struct cc_err *err) {
    static const char *const engines[] = {"docker", "podman"};
    const char *causes = "";

    for (size_t i = 0; i < CC_ARRAY_LENGTH(engines); i++) {
        int rc = kc_run_tool(app, WORDS(engines[i], "image", "inspect", "--", image), NULL, err);

        if (rc == 0)
            return kc_run_tool(app, WORDS(engines[i], "save", "-o", path, "--", image), NULL, err);
        if (rc == CC_CANCELED)
            return rc;
        if (rc == CC_IO && kc_run_tool(app, WORDS(engines[i], "version"), NULL, &(struct cc_err){0}) == CC_IO)
            fprintf(app->progress,
                    "warning: %s does not respond to this user, so its images were not searched; start it, or pass the "
                    "file of `sudo %s save`\n",
                    engines[i], engines[i]);
        causes = cc_arena_printf(&app->arena, "%s%s%.150s", causes, i ? "; " : "", err->msg);
    }
    return cc_err_set(err, CC_NOT_FOUND,
                      "no such file or local image; check the name, or pass the file of `docker save` (%s)", causes);
}

/* skopeo ends a path at a colon, and that of Debian 12 fails on `docker save | gzip`. */
CC_YIELDS static int link_file(struct kc_app *app, const char *file, const char *path, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    char magic[2];
    bool is_gzip = fd >= 0 && pread(fd, magic, sizeof magic, 0) == sizeof magic && memcmp(magic, "\x1f\x8b", 2) == 0;
    const char *link = is_gzip ? cc_arena_printf(&app->arena, "%s.gz", path) : path;

    if (fd < 0 || symlink(file, link) != 0)
        return cc_err_set(err, CC_IO, "%s", strerror(errno));
    return is_gzip ? kc_run_tool(app, WORDS("gzip", "-dfk", "--", link), NULL, err) : 0;
}

/* An archive of Docker may name its image. */
CC_YIELDS static void read_name(struct kc_app *app, struct kc_image_source *source) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    const char *output = "";
    struct cc_err unnamed = {0};

    if (kc_run_tool(app, WORDS(KC_SKOPEO(source), "list-tags", source->location), &output, &unnamed) != 0 ||
        cc_json_parse(output, strlen(output), KC_TOOL_OUTPUT_BYTES_MAX, &root, &unnamed) != 0)
        return;
    const char *name = json_string_value(json_array_get(cc_json_member(root, "Tags"), 0));

    if (name && *name != '@')
        source->name = cc_arena_strdup(&app->arena, name);
}

/* A wrong image would replace a working tag. An index gives its image for linux/amd64, if it has one. */
CC_YIELDS static int check_platform(struct kc_app *app, const struct kc_image_source *source, struct cc_err *err) {
    const char *platform = "";
    int rc =
        kc_run_tool(app, WORDS(KC_SKOPEO(source), "inspect", "--format={{.Os}}/{{.Architecture}}", source->location),
                    &platform, err);

    if (rc != 0 || cc_text_equal(platform, "linux/amd64\n") || cc_text_equal(platform, "linux/amd64"))
        return rc;
    return cc_err_set(err, CC_INVALID, "the image is not for linux/amd64; build it with --platform=linux/amd64");
}

CC_YIELDS static int read_format(struct kc_app *app, const char *path, bool is_layout, struct kc_image_source *source,
                                 struct cc_err *err) {
    source->location = cc_arena_printf(&app->arena, "%s:%s", is_layout ? "oci" : "docker-archive", path);
    int rc = check_platform(app, source, err);
    const struct cc_err first = *err;

    if (rc == 0 && !is_layout)
        read_name(app, source);
    if (rc == CC_IO && !is_layout) {
        source->location = cc_arena_printf(&app->arena, "oci-archive:%s", path);
        rc = check_platform(app, source, err);
    }
    if (rc != CC_IO)
        return rc;
    return cc_err_set(err, CC_INVALID, "expected one image, from `docker save` or in an OCI layout (%s)", first.msg);
}

CC_YIELDS static int open_engine_image(struct kc_app *app, const char *given, const char *path,
                                       struct kc_image_source *source, struct cc_err *err) {
    /* Without a tag, Docker would save every tag of the repository. */
    source->name = strchr(basename(given), ':') ? given : cc_arena_printf(&app->arena, "%s:latest", given);
    source->location = cc_arena_printf(&app->arena, "docker-archive:%s", path);
    int rc = save_from_engine(app, source->name, path, err);

    return rc == 0 ? check_platform(app, source, err) : rc;
}

/* No image has such a name. */
static bool is_spelled_as_path(const char *given) {
    return given[0] == '.' || given[0] == '/' || given[strlen(given) - 1] == '/';
}

static bool is_build_context(const char *directory, struct cc_arena *arena) {
    return access(cc_arena_printf(arena, "%s/Dockerfile", directory), F_OK) == 0 ||
           access(cc_arena_printf(arena, "%s/Containerfile", directory), F_OK) == 0;
}

/* `docker build -t app app` leaves an image and a directory with one name. The image comes first, and a build's files
 * never stand in for it, since they would replace a working tag. */
CC_YIELDS static int open_directory(struct kc_app *app, const char *given, const char *resolved, const char *path,
                                    struct kc_image_source *source, struct cc_err *err) {
    if (!is_spelled_as_path(given)) {
        int rc = open_engine_image(app, given, path, source, err);

        if (rc != CC_NOT_FOUND)
            return rc;
        if (app->arguments.name_count < 2 || is_build_context(given, &app->arena))
            return cc_err_wrap(err, "for the files of that directory, write ./%s; as an image", given);
    }
    source->name = cc_arena_strdup(&app->arena, basename(resolved));
    source->location = cc_arena_printf(&app->arena, "oci:%s", source->directory);
    source->keeps_digests = true;
    fprintf(app->progress, "packing the files of %s\n", resolved);
    return kc_directory_pack(resolved, source->directory, app->progress, err);
}

int kc_image_source_open(struct kc_app *app, const char *given, struct kc_image_source *ret, struct cc_err *err) {
    struct cc_arena *arena = &app->arena;
    /* /tmp is often in memory, and an image can be large. */
    const char *parent = cc_text_or(getenv("TMPDIR"), "/var/tmp");
    char *file cc_cleanup(cc_free_p) = realpath(given, NULL);

    *ret = (struct kc_image_source){.directory = mkdtemp(cc_arena_printf(arena, "%s/cocoon-image-XXXXXX", parent))};
    if (!ret->directory)
        return cc_err_set(err, CC_IO, "create a directory in %s: %s; set TMPDIR", parent, strerror(errno));
    const char *path = cc_arena_printf(arena, "%s/image", ret->directory);
    bool is_layout = access(cc_arena_printf(arena, "%s/oci-layout", given), F_OK) == 0;
    struct stat status = {0};

    if (cc_text_equal(given, "-") || (stat(given, &status) == 0 && S_ISFIFO(status.st_mode)))
        return cc_err_set(err, CC_INVALID, "skopeo cannot read a pipe; save the image to a file, or give its name");
    if (!file)
        return open_engine_image(app, given, path, ret, err);
    if (S_ISDIR(status.st_mode) && !is_layout)
        return open_directory(app, given, file, path, ret, err);
    ret->name = cc_arena_strndup(arena, basename(file), strcspn(basename(file), "."));
    int rc = link_file(app, file, path, err);

    return rc == 0 ? read_format(app, path, is_layout, ret, err) : rc;
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *position) {
    (void)status;
    (void)type;
    (void)position;
    return remove(path);
}

void kc_image_source_close(struct kc_image_source *source) {
    if (source->directory && nftw(source->directory, remove_entry, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS) != 0)
        fprintf(stderr, "warning: remove %s: %s\n", source->directory, strerror(errno));
}
