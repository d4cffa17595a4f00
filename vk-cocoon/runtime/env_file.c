#include "runtime/env_file.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "runtime/trust_file.h"

#define HEAD_WORDS 5
#define SIZE_LINE_BYTES 16

/* The size travels on stdin too: the input of a command ends early, without an error, when its caller is killed. */
static const char WRITE_SCRIPT[] = "umask 077; mkdir -p \"$1\" && chmod 700 \"$1\" || exit 72; "
                                   "case $(stat -f -c %T \"$1\") in tmpfs | ramfs) ;; *) exit 71 ;; esac; "
                                   "rm -f \"$1\"/env.*; new=$1/env.$$; read -r size || exit 73; "
                                   "cat >\"$new\" || { rm -f \"$new\"; exit 72; }; "
                                   "[ $(wc -c <\"$new\") = \"$size\" ] || { rm -f \"$new\"; exit 73; }; "
                                   "mv -f \"$new\" \"$1/env\" || exit 72";
static const char REMOVE_SCRIPT[] = "rm -f \"$1/env\" \"$1\"/env.* || exit 72";
static const char WRAP_SCRIPT[] = VK_TRUST_EXPORT "; [ ! -r \"$1/env\" ] || . \"$1/env\"; shift; exec \"$@\"";

/* Read-only, reset by the shell or evaluated as arithmetic in bash or dash: an assignment ends the shell, is lost, or
 * runs a command that the value names. */
static const char *const SHELL_NAMES[] = {
    "_",           "BASHOPTS",      "BASHPID",       "BASH_ARGC", "BASH_ARGV", "BASH_LINENO",
    "BASH_SOURCE", "BASH_SUBSHELL", "BASH_VERSINFO", "EUID",      "GROUPS",    "HISTCMD",
    "LINENO",      "MAILCHECK",     "OPTIND",        "PPID",      "RANDOM",    "SECONDS",
    "SHELLOPTS",   "SRANDOM",       "UID",
};

static bool is_printable(char byte) {
    return byte >= ' ' && byte <= '~';
}

bool vk_env_name_is_valid(const char *name) {
    for (const char *at = name; *at; at++) {
        if (!is_printable(*at) || *at == '=')
            return false;
    }
    return *name != '\0';
}

bool vk_env_name_is_exportable(const char *name) {
    size_t length = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_0123456789");

    if (length == 0 || name[length] != '\0' || (name[0] >= '0' && name[0] <= '9'))
        return false;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(SHELL_NAMES); i++) {
        if (cc_text_equal(name, SHELL_NAMES[i]))
            return false;
    }
    return true;
}

/* Between single quotes only the quote itself has a meaning. */
static void put_export(struct cc_buf *file, const struct cc_pair *variable) {
    cc_buf_printf(file, "export %s='", variable->key);
    for (const char *at = variable->value; *at && !file->overflown; at++) {
        if (*at == '\'')
            cc_buf_puts(file, "'\\''");
        else
            cc_buf_putc(file, *at);
    }
    cc_buf_puts(file, "'\n");
}

/* Some readers of such files continue a comment that ends with a backslash. */
static void put_escaped(struct cc_buf *file, const char *text) {
    for (const char *at = text; *at && !file->overflown; at++) {
        if (is_printable(*at) && *at != '%' && *at != '\\')
            cc_buf_putc(file, *at);
        else
            cc_buf_printf(file, "%%%02X", (unsigned char)*at);
    }
}

static void put_comment(struct cc_buf *file, const struct cc_pair *variable) {
    cc_buf_puts(file, "#variable ");
    put_escaped(file, variable->key);
    cc_buf_putc(file, '=');
    put_escaped(file, variable->value);
    cc_buf_putc(file, '\n');
}

size_t vk_env_file_bytes_of(const struct cc_pair *variable) {
    struct cc_buf line cc_cleanup(cc_buf_done);

    cc_buf_init(&line, VK_ENV_FILE_BYTES_MAX);
    if (vk_env_name_is_exportable(variable->key))
        put_export(&line, variable);
    else
        put_comment(&line, variable);
    return line.overflown ? VK_ENV_FILE_BYTES_MAX + 1 : line.len;
}

int vk_env_file_render(const struct cc_strmap *variables, struct cc_buf *ret, struct cc_err *err) {
    struct cc_buf file cc_cleanup(cc_buf_done);

    cc_buf_init(&file, VK_ENV_FILE_BYTES_MAX);
    cc_buf_init(ret, VK_ENV_FILE_BYTES_MAX + SIZE_LINE_BYTES);
    for (size_t i = 0; i < variables->count; i++) {
        if (vk_env_name_is_exportable(variables->items[i].key))
            put_export(&file, &variables->items[i]);
    }
    for (size_t i = 0; i < variables->count; i++) {
        if (!vk_env_name_is_exportable(variables->items[i].key))
            put_comment(&file, &variables->items[i]);
    }
    if (file.overflown)
        return cc_err_set(err, CC_LIMIT, "the variables take more than %zu bytes", VK_ENV_FILE_BYTES_MAX);
    cc_buf_printf(ret, "%zu\n", file.len);
    return cc_buf_append(ret, file.data, file.len);
}

/* name becomes $0, which the shell shows in its messages. The words of *into follow the directory. */
static void prepend_script(const char *script, const char *name, const char *directory, struct cc_arena *arena,
                           struct vk_exec_options *into) {
    const char *head[HEAD_WORDS] = {"sh", "-c", script, name, directory};
    const char **argv = CC_ARENA_ARRAY(arena, const char *, HEAD_WORDS + into->argc + 1);

    for (size_t i = 0; i < HEAD_WORDS + into->argc; i++)
        argv[i] = i < HEAD_WORDS ? head[i] : into->argv[i - HEAD_WORDS];
    into->argv = argv;
    into->argc += HEAD_WORDS;
}

void vk_env_write_command(const char *directory, struct cc_arena *arena, struct vk_exec_options *into) {
    into->argc = 0;
    prepend_script(WRITE_SCRIPT, "cocoon-env-write", directory, arena, into);
}

void vk_env_remove_command(const char *directory, struct cc_arena *arena, struct vk_exec_options *into) {
    into->argc = 0;
    prepend_script(REMOVE_SCRIPT, "cocoon-env-remove", directory, arena, into);
}

void vk_env_wrap_command(const char *directory, struct cc_arena *arena, struct vk_exec_options *into) {
    /* Neither names a program. The first stays the CLI's error, and bash would read the second as an option of exec. */
    if (into->argc == 0 || into->argv[0][0] == '\0' || into->argv[0][0] == '-')
        return;
    prepend_script(WRAP_SCRIPT, "cocoon-env-exec", directory, arena, into);
}
