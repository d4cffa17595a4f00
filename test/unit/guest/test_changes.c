/* The list of changes and the export, with plain directories in place of the overlay, its image and the writable disk.
 * test/vm/exports.py has what only a real overlay does. */
#include "files/changes.h"

#include <check.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/sysmacros.h>

#include "files/attributes.h"
#include "files/export.h"
#include "files/mount_table.h"
#include "files/tar.h"
#include "files/tree.h"
#include "files/write.h"
#include "process/trust.h"
#include "support/runner.h"
#include "system/io.h"

#define BLOCK CG_TRUST_BEGIN "certificate\n" CG_TRUST_END
#define VARIABLE "\n# Cocoon egress CA\nSSL_CERT_FILE=/etc/cocoon/ca-bundle.crt\n"

static char directory[sizeof "/tmp/cocoon-changes-XXXXXX"];
static char mounts[1024];

/* Without `text`, it makes a directory. */
static void put(const char *tree, const char *path, const char *text) {
    char *whole CG_AUTO_FREE = cg_format("%s/%s%s", directory, tree, path);

    ck_assert(cg_make_path(whole, text ? S_IFREG : S_IFDIR));
    ck_assert(!text || cg_write_text(AT_FDCWD, whole, text));
}

static void put_in_image(const char *path, const char *text) {
    put("image", path, text);
    put("root", path, text);
}

static void write_in_guest(const char *path, const char *text) {
    put("disk/upper", path, text);
    put("root", path, text);
}

static void add_mount(const char *source, const char *point) {
    struct stat disk;

    ck_assert(stat(directory, &disk) == 0);
    snprintf(strchr(mounts, '\0'), sizeof mounts - strlen(mounts), "2 1 %u:%u %s %s rw - ext4 /dev/vdb rw\n",
             major(disk.st_dev), minor(disk.st_dev), source, point);
}

static void set_up(void) {
    umask(022);
    memcpy(directory, "/tmp/cocoon-changes-XXXXXX", sizeof directory);
    ck_assert(mkdtemp(directory) && chdir(directory) == 0);
    mounts[0] = '\0';
    put_in_image("", NULL);
    write_in_guest("", NULL);
}

static void tear_down(void) {
    ck_assert(cg_tree_remove(directory));
}

static void open_view(struct cg_view *view) {
    char *table CG_AUTO_FREE = cg_format("%s", mounts);

    ck_assert(chdir(directory) == 0);
    ck_assert(cg_view_init(view, open("root", O_PATH), open("image", O_RDONLY), open("disk", O_RDONLY), table));
}

/* Each record ends with a semicolon. The caller frees them. */
static char *changes_of(const char *top) {
    struct cg_view view __attribute__((cleanup(cg_view_done)));
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);

    open_view(&view);
    ck_assert(cg_changes_print(&view, top, out));
    ck_assert(fclose(out) == 0 && chdir(directory) == 0);
    for (char *end = text; (end = memchr(end, '\0', bytes - (size_t)(end - text)));)
        *end = ';';
    return text;
}

static void expect_changes(const char *top, const char *expected) {
    char *text CG_AUTO_FREE = changes_of(top);

    ck_assert_str_eq(text, expected);
}

/* Each entry of `expected` is "NAME=CONTENT;", or "NAME>TARGET;" for a link. */
static void expect_export(const char *expected) {
    struct cg_view view __attribute__((cleanup(cg_view_done)));
    int archive CG_AUTO_CLOSE = memfd_create("archive", 0);
    int output CG_AUTO_CLOSE = dup(STDOUT_FILENO);
    char found[1024] = "";
    struct cg_tar_entry entry;

    open_view(&view);
    ck_assert(fflush(stdout) == 0);
    ck_assert(dup2(archive, STDOUT_FILENO) >= 0 && cg_export(&view) && dup2(output, STDOUT_FILENO) >= 0);
    ck_assert(lseek(archive, 0, SEEK_SET) == 0);
    while (cg_tar_read_header(archive, &entry) && entry.type != CG_TAR_END) {
        char content[100] = "";

        ck_assert(entry.size < sizeof content && cg_read_exactly(archive, content, entry.size) &&
                  cg_tar_read_padding(archive, entry.size));
        snprintf(strchr(found, '\0'), sizeof found - strlen(found), "%.99s%c%.99s;", entry.name,
                 entry.target[0] ? '>' : '=', entry.target[0] ? entry.target : content);
    }
    ck_assert_str_eq(found, expected);
}

START_TEST(changes__a_copy_counts_only_if_it_differs) {
    static const char *const names[] = {"/a/content", "/a/deleted", "/a/mode", "/a/same"};

    for (size_t i = 0; i < CG_LENGTH(names); i++) {
        put_in_image(names[i], "old");
        write_in_guest(names[i], i == 0 ? "new" : "old");
    }
    write_in_guest("/b/file", "");
    ck_assert(unlink("root/a/deleted") == 0 && chmod("root/a/mode", 0600) == 0);
    expect_changes("", "changed /a/content;deleted /a/deleted;changed /a/mode;added /b;added /b/file;");
    expect_changes("/b/file", "added /b/file;");
    expect_changes("/a/mod", "");
}
END_TEST

START_TEST(changes__files_outside_the_upper_directory_are_not_read) {
    put("image", "/a/file", "old");
    put("root", "/a/file", "new");
    write_in_guest("/a/other", "");
    expect_changes("", "added /a/other;");
}
END_TEST

START_TEST(changes__a_volume_is_compared_as_a_whole) {
    put_in_image("/var/my data/kept", "1");
    put_in_image("/var/my data/gone", "2");
    put("disk", "/volume-1/kept", "1");
    put("disk", "/volume-1/new", "3");
    write_in_guest("/again", NULL);
    add_mount("/volume-1", "/var/my\\040data");
    add_mount("/volume-1", "/again");
    expect_changes("", "deleted /var/my data/gone;added /var/my data/new;");
    expect_export(".=;var=;var/my data=;var/my data/kept=1;var/my data/new=3;");
}
END_TEST

START_TEST(changes__mount_points_and_our_files_are_left_out) {
    put_in_image("/.cocoon/image", "");
    put_in_image("/etc/ssl/certs/ca-certificates.crt", "roots\n");
    write_in_guest("/.cocoon/init", "");
    write_in_guest("/etc/ssl/certs/ca-certificates.crt", "roots\n" BLOCK);
    write_in_guest("/usr/local/share/ca-certificates/cocoon-egress.crt", BLOCK);
    write_in_guest("/etc/environment", VARIABLE);
    write_in_guest("/etc/hosts", "");
    write_in_guest("/models/weights", NULL);
    write_in_guest("/etc/ssl/certs/0123abcd.0", "");
    ck_assert(unlink("root/etc/ssl/certs/0123abcd.0") == 0);
    ck_assert(symlink("cocoon-egress.pem", "root/etc/ssl/certs/0123abcd.0") == 0);
    add_mount("/etc-hosts", "/etc/hosts");
    add_mount("/", "/models/weights");
    expect_changes("", "");
    write_in_guest("/etc/environment", "A=1" VARIABLE "B=2\n");
    write_in_guest("/models/notes", "");
    expect_changes("", "added /etc/environment;added /models;added /models/notes;");
    expect_export(".=;etc=;etc/environment=A=1\nB=2\n;etc/ssl=;etc/ssl/certs=;"
                  "etc/ssl/certs/ca-certificates.crt=roots\n;models=;models/notes=;");
}
END_TEST

static void add_link(const char *tree, const char *path, const char *target) {
    char *whole CG_AUTO_FREE = cg_format("%s/%s%s", directory, tree, path);

    ck_assert(cg_make_parents(whole) && symlink(target, whole) == 0);
}

static void link_in_guest(const char *path, const char *target) {
    add_link("root", path, target);
    add_link("disk/upper", path, target);
}

START_TEST(changes__links_on_the_way_count_and_are_followed) {
    put_in_image("/usr/lib/kept", "");
    put("image", "/usr/lib/gone", "");
    put("disk/upper", "/usr/lib/gone", "");
    put("image", "/shape/a", "");
    write_in_guest("/shape", "");
    write_in_guest("/usr/lib/new", "");
    add_link("image", "/lib", "usr/lib");
    add_link("root", "/lib", "usr/lib");
    link_in_guest("/w/kept", "/lib/kept");
    link_in_guest("/w/up", "../../lib/../lib/.");
    link_in_guest("/w/dangling", "none");
    link_in_guest("/w/loop", "loop/a");
    expect_changes("/w/kept", "added /w/kept;");
    expect_changes("/lib", "deleted /usr/lib/gone;added /usr/lib/new;");
    expect_changes("/lib/gone", "deleted /usr/lib/gone;");
    expect_changes("/lib/kept", "");
    expect_changes("/w/up/new", "added /usr/lib/new;added /w/up;");
    expect_changes("/w/dangling", "added /w/dangling;");
    expect_changes("/w/loop/b", "added /w/loop;");
    expect_changes("/shape/a", "changed /shape;");
}
END_TEST

/* Nested directories below /deep. Each level of a walk takes descriptors, of which a guest's tools have 65,536. */
static void nest(const char *name, int depth) {
    ck_assert(setrlimit(RLIMIT_NOFILE, &(struct rlimit){4096, 4096}) == 0);
    write_in_guest("/deep", NULL);
    write_in_guest("/work", "");
    ck_assert(chdir("root/deep") == 0);
    for (int i = 0; i < depth; i++)
        ck_assert(mkdir(name, 0755) == 0 && chdir(name) == 0);
}

/* From the top, since the paths are too long. */
static void remove_nest(const char *name) {
    char *inner CG_AUTO_FREE = cg_format("deep/%s", name);

    ck_assert(chdir(directory) == 0 && chdir("root") == 0);
    while (rename(inner, "next") == 0)
        ck_assert(rename("next", "deep") == 0);
}

START_TEST(changes__a_very_deep_directory_costs_no_other_change) {
    char name[251] = "";
    size_t bytes = _i ? 1 : sizeof name - 1;
    struct cg_view view __attribute__((cleanup(cg_view_done)));

    nest(memset(name, 'n', bytes), (int)(PATH_MAX / (bytes + 1)) + 1);
    char *text CG_AUTO_FREE = changes_of("/");
    const char *skipped = strstr(text, "n;skipped /deep/n");

    ck_assert(skipped && strcspn(skipped + 2, ";") > PATH_MAX - sizeof name);
    ck_assert_str_eq(strchr(skipped + 2, ';'), ";added /work;");
    expect_changes("/work", "added /work;");
    open_view(&view);
    ck_assert(!cg_export_print_size(&view, stdout) && errno == ENAMETOOLONG);
    remove_nest(name);
}
END_TEST

START_TEST(export__its_size_counts_holes_and_each_file_once) {
    struct cg_view view __attribute__((cleanup(cg_view_done)));
    char text[100] = "";
    FILE *out = fmemopen(text, sizeof text, "w");

    write_in_guest("/a", "1");
    write_in_guest("/sparse file", "");
    ck_assert(truncate("root/sparse file", (off_t)300 << 30) == 0 && link("root/sparse file", "root/twin") == 0);
    open_view(&view);
    ck_assert(cg_export_print_size(&view, out) && fclose(out) == 0);
    ck_assert_str_eq(text, "322122549760 322122547200 /sparse file"); /* with four headers and one block */
}
END_TEST

START_TEST(export__links_stay_links_and_whiteout_names_are_left_out) {
    write_in_guest("/a", "text");
    write_in_guest("/.wh.a", "");
    ck_assert(link("root/a", "root/b") == 0 && symlink("/etc", "root/c") == 0);
    expect_export(".=;a=text;b>a;c>/etc;");
}
END_TEST

START_TEST(attributes__a_record_counts_its_own_length) {
    static const char value[1100];

    for (size_t bytes = 0; bytes < sizeof value; bytes++) {
        struct cg_buffer record __attribute__((cleanup(cg_buffer_clear))) = {0};

        cg_attribute_format("user.a", value, bytes, &record);
        char *start CG_AUTO_FREE = cg_format("%zu SCHILY.xattr.user.a=", cg_buffer_length(&record));

        ck_assert_mem_eq(cg_buffer_at(&record, 0), start, strlen(start));
    }
}
END_TEST

START_TEST(mount_table__malformed_lines_are_refused) {
    static const char *const lines[] = {"", "1 2 8 / /a rw", "1 2 8:x / /a rw", "1 2 8:1 / a rw", "1 2 8:1 / /a"};
    struct cg_mount_line parsed;

    for (size_t i = 0; i < CG_LENGTH(lines); i++) {
        char *line CG_AUTO_FREE = cg_format("%s", lines[i]);

        ck_assert_msg(!cg_mount_line_parse(line, &parsed), "%s", lines[i]);
    }
}
END_TEST

int main(void) {
    Suite *suite = suite_create("changes");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, changes__a_copy_counts_only_if_it_differs);
    tcase_add_test(tcase, changes__files_outside_the_upper_directory_are_not_read);
    tcase_add_test(tcase, changes__a_volume_is_compared_as_a_whole);
    tcase_add_test(tcase, changes__mount_points_and_our_files_are_left_out);
    tcase_add_test(tcase, changes__links_on_the_way_count_and_are_followed);
    tcase_add_loop_test(tcase, changes__a_very_deep_directory_costs_no_other_change, 0, 2);
    tcase_add_test(tcase, export__its_size_counts_holes_and_each_file_once);
    tcase_add_test(tcase, export__links_stay_links_and_whiteout_names_are_left_out);
    tcase_add_test(tcase, attributes__a_record_counts_its_own_length);
    tcase_add_test(tcase, mount_table__malformed_lines_are_refused);
    suite_add_tcase(suite, tcase);
    return cc_test_suite_main(suite);
}
