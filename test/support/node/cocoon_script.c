#include "support/node/cocoon_script.h"

#include <check.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/file.h"

static const char answers[] =
    "[ $1 = host ] && { cat $D/description; exit; }\n"
    "[ $1 = version -a -e $D/description ] && echo 'Hypervisor: qemu-tcg'\n"
    "[ $1 = version ] && { printf 'Version:        v0.6.1\\nGit hash:       abc\\n'; exit; }\n"
    "if [ \"$3\" = --help ]; then\n"
    "  case \"$LACKS\" in *' help '*) exit;; esac\n"
    "  case \"$LACKS\" in *\" $2 \"*) printf 'Usage:\\n  cocoon %s [command]\\n' $1; exit;; esac\n"
    "  printf 'Does it\\n\\nUsage:\\n  cocoon %s %s [flags] VM\\n\\nFlags:\\n' $1 $2\n"
    "  printf '  -e, --env stringArray\\n  -o string\\n'\n"
    "  case \"$LACKS\" in *' -i '*) ;; *) echo '  -i, --interactive';; esac\n"
    "  for f in name description network cpu-weight cpu-quota-us cpu-period-us pull restore-mode nics from-dir \\\n"
    "      tail event format no-direct-io password output; do\n"
    "    case \"$LACKS\" in *\" --$f \"*) ;; *) echo \"      --$f string   text\";; esac\n"
    "  done\n"
    "  exit\n"
    "fi\n"
    "printf '%s\\n' \"$*\" | sed 's/--password [0-9a-f]\\{32\\} /--password RANDOM /' >>$D/log\n";

static struct cc_arena arena;
static char *directory;

void cocoon_script_set_up(void) {
    directory = cc_arena_strdup(&arena, "/tmp/vk-cli-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *position) {
    (void)status;
    (void)type;
    (void)position;
    return remove(path);
}

void cocoon_script_tear_down(void) {
    ck_assert_int_eq(nftw(directory, remove_entry, 4, FTW_DEPTH | FTW_PHYS), 0);
    cc_arena_done(&arena);
}

void cocoon_script_write(const char *lacks, const char *body) {
    const char *text =
        cc_arena_printf(&arena, "#!/bin/sh\nD=%s\nLACKS=' %s '\n%s%s\n", directory, lacks, answers, body);

    ck_assert_int_eq(cc_file_replace(cocoon_script_path("cocoon"), text, strlen(text), 0755, NULL), 0);
    unlink(cocoon_script_path("log"));
}

void cocoon_script_describe(const char *output) {
    ck_assert_int_eq(cc_file_replace(cocoon_script_path("description"), output, strlen(output), 0644, NULL), 0);
}

const char *cocoon_script_directory(void) {
    return directory;
}

const char *cocoon_script_path(const char *name) {
    return cc_arena_printf(&arena, "%s/%s", directory, name);
}

const char *cocoon_script_read(const char *name) {
    struct cc_buf content cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&content, 65536);
    cc_ignore(cc_file_read(cocoon_script_path(name), &content, NULL), "absent reads as empty");
    return cc_arena_strdup(&arena, content.data);
}
