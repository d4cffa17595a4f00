/* Goal: in real shells, the file of variables gives back every value as it was, is private and complete, and a wrapped
 * command behaves as it does alone. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "runtime/env_file.h"
#include "support/runner.h"

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Started under the name sh, as in a guest. */
static const char *const SHELLS[] = {"sh", "bash"};
static const char *shell, *directory, *path;
static char *top;
static struct cc_arena arena;
static struct cc_buf output;

static void set_up(void) {
    top = cc_arena_printf(&arena, "/dev/shm/cocoon-env-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(top));
    directory = cc_arena_printf(&arena, "%s/cocoon", top);
    path = cc_arena_printf(&arena, "%s/env", directory);
    shell = SHELLS[0];
    cc_buf_init(&output, 2 * VK_ENV_FILE_BYTES_MAX);
}

/* The rmdir fails if a command has left another file. */
static void tear_down(void) {
    unlink(path);
    rmdir(directory);
    ck_assert_int_eq(rmdir(top), 0);
    cc_buf_done(&output);
    cc_arena_done(&arena);
}

/* Returns the exit code, with both outputs in `output`. */
static int run(const struct vk_exec_options *command, const char *input, size_t input_bytes) {
    FILE *in = tmpfile(), *out = tmpfile();
    int status = 0;

    ck_assert(in && out && fwrite(input, 1, input_bytes, in) == input_bytes && fseek(in, 0, SEEK_SET) == 0);
    pid_t pid = fork();

    if (pid == 0) {
        if (dup2(fileno(in), 0) == 0 && dup2(fileno(out), 1) == 1 && dup2(1, 2) == 2)
            execvp(shell, (char *const *)command->argv);
        _exit(126);
    }
    ck_assert(waitpid(pid, &status, 0) == pid && WIFEXITED(status) && fseek(out, 0, SEEK_SET) == 0);
    cc_buf_clear(&output);
    char *room = cc_buf_reserve(&output, output.limit);

    cc_buf_commit(&output, fread(room, 1, output.limit, out));
    ck_assert(fclose(in) == 0 && fclose(out) == 0);
    return WEXITSTATUS(status);
}

static int write_variable(const char *name, const char *value, size_t bytes_lost) {
    struct cc_buf input cc_cleanup(cc_buf_done) = {0};
    struct cc_strmap variables = {0};
    struct vk_exec_options command = {0};

    if (name)
        cc_strmap_set(&variables, &arena, name, value);
    ck_assert_int_eq(vk_env_file_render(&variables, &input, NULL), 0);
    vk_env_write_command(directory, &arena, &command);
    return run(&command, input.data, input.len - bytes_lost);
}

static int run_wrapped(const char *const *words, const char *input) {
    struct vk_exec_options command = {.argv = words};

    while (words[command.argc])
        command.argc++;
    vk_env_wrap_command(directory, &arena, &command);
    return run(&command, input, strlen(input));
}

static void expect_value(const char *name, const char *value) {
    ck_assert_int_eq(run_wrapped(WORDS("printenv", name), ""), 0);
    ck_assert_msg(strcmp(output.data, cc_arena_printf(&arena, "%s\n", value)) == 0, "%s gave %.200s", shell,
                  output.data);
}

START_TEST(env_file__values_stay_text) {
    char all_bytes[256] = "";
    const char *values[] = {"",
                            "plain",
                            "'",
                            "''a'\\''",
                            "\"$HOME\" \\",
                            "a\nb\n\n",
                            "$(exit 9)",
                            "`exit 9`; exit 9",
                            "'; exit 9; '",
                            " * ~ ",
                            "\xff\xc3'\x81\\",
                            all_bytes};

    shell = SHELLS[_i];
    for (int byte = 1; byte < 256; byte++)
        all_bytes[byte - 1] = (char)byte;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(values); i++) {
        ck_assert_int_eq(write_variable("VALUE", values[i], 0), 0);
        ck_assert_str_eq(output.data, "");
        expect_value("VALUE", values[i]);
    }
}
END_TEST

START_TEST(env_file__other_names_mean_nothing_to_a_shell) {
    const char *names[] = {"a.b", "-x", "$(exit 9)", "`exit 9`", "'", "\"", "; exit 9; #", " ", "a\\", "UID", "OPTIND"};
    struct cc_buf input cc_cleanup(cc_buf_done) = {0};
    struct cc_strmap variables = {0};
    struct vk_exec_options command = {0};

    shell = SHELLS[_i];
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++)
        cc_strmap_set(&variables, &arena, names[i], "'\nexit 9\n\xff%\\");
    cc_strmap_set(&variables, &arena, "z", "kept");
    ck_assert_int_eq(vk_env_file_render(&variables, &input, NULL), 0);
    vk_env_write_command(directory, &arena, &command);
    ck_assert_int_eq(run(&command, input.data, input.len), 0);
    expect_value("z", "kept");
    ck_assert_ptr_nonnull(strstr(input.data, "\n#variable a%5C='%0Aexit 9%0A%FF%25%5C\n"));
}
END_TEST

START_TEST(env_file__is_private_and_replaced_only_by_a_complete_one) {
    struct stat status;

    shell = SHELLS[_i];
    ck_assert(mkdir(directory, 0755) == 0 && write_variable("KEY", "old", 0) == 0);
    ck_assert(stat(path, &status) == 0 && (status.st_mode & 0777) == 0600);
    ck_assert(stat(directory, &status) == 0 && (status.st_mode & 0777) == 0700);
    ck_assert_int_eq(write_variable("KEY", "new", 1), VK_ENV_EXIT_INCOMPLETE);
    ck_assert_int_eq(write_variable(NULL, NULL, strlen("0\n")), VK_ENV_EXIT_INCOMPLETE);
    expect_value("KEY", "old");
    ck_assert_int_eq(write_variable(NULL, NULL, 0), 0);
    ck_assert_int_eq(run_wrapped(WORDS("printenv", "KEY"), ""), 1);
}
END_TEST

START_TEST(env_file__is_not_written_to_a_disk) {
    const char *fake_stat = cc_arena_printf(&arena, "%s/stat", top);

    /* No directory is sure to be on a disk, so the program that tells is replaced. */
    ck_assert_int_eq(symlink("/bin/echo", fake_stat), 0);
    ck_assert_int_eq(setenv("PATH", cc_arena_printf(&arena, "%s:/usr/bin:/bin", top), 1), 0);
    ck_assert_int_eq(write_variable("KEY", "value", 0), VK_ENV_EXIT_NOT_TMPFS);
    ck_assert_int_ne(access(path, F_OK), 0);
    ck_assert_int_eq(unlink(fake_stat), 0);
}
END_TEST

START_TEST(env_file__is_removed) {
    struct vk_exec_options command = {0};

    vk_env_remove_command(directory, &arena, &command);
    ck_assert_int_eq(run(&command, "", 0), 0);
    ck_assert_int_eq(write_variable("KEY", "value", 0), 0);
    ck_assert_int_eq(run(&command, "", 0), 0);
    ck_assert_int_ne(access(path, F_OK), 0);
}
END_TEST

START_TEST(env_file__wrapped_command_keeps_words_input_and_exit_code) {
    shell = SHELLS[_i];
    for (int has_file = 0; has_file < 2; has_file++) {
        ck_assert(!has_file || write_variable("IFS", "a", 0) == 0);
        ck_assert_int_eq(run_wrapped(WORDS("printf", "[%s]", "a b", "", "$1", "*", "'"), ""), 0);
        ck_assert_str_eq(output.data, "[a b][][$1][*][']");
        ck_assert_int_eq(run_wrapped(WORDS("cat"), "one\ntwo"), 0);
        ck_assert_str_eq(output.data, "one\ntwo");
        ck_assert_int_eq(run_wrapped(WORDS("sh", "-c", "exit 42"), ""), 42);
    }
}
END_TEST

START_TEST(env_file__has_a_limit_below_that_of_linux) {
    size_t longest = VK_ENV_FILE_BYTES_MAX - strlen("export K=''\n");
    char *value = CC_ARENA_ARRAY(&arena, char, longest + 2);
    struct cc_buf input cc_cleanup(cc_buf_done) = {0};
    struct cc_strmap variables = {0};

    memset(value, 'x', longest);
    ck_assert_int_eq(write_variable("K", value, 0), 0);
    expect_value("K", value);
    value[longest] = 'x';
    cc_strmap_set(&variables, &arena, "K", value);
    ck_assert_int_eq(vk_env_file_render(&variables, &input, NULL), CC_LIMIT);
    ck_assert_uint_eq(input.len, 0);
}
END_TEST

START_TEST(env_file__names) {
    const char *invalid[] = {"", "1A", "a.b", "a-b", "a b", "A=B", "A;B", "\xc3\xa4", "UID", "OPTIND", "RANDOM"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(invalid); i++)
        ck_assert_msg(!vk_env_name_is_exportable(invalid[i]), "%s", invalid[i]);
    ck_assert(vk_env_name_is_exportable("a") && vk_env_name_is_exportable("_A1") && vk_env_name_is_exportable("PATH"));
    ck_assert(vk_env_name_is_valid("-1 a.b$(c)'~") && !vk_env_name_is_valid("") && !vk_env_name_is_valid("a=b"));
    ck_assert(!vk_env_name_is_valid("a\nb") && !vk_env_name_is_valid("\x7f") && !vk_env_name_is_valid("\xc3\xa4"));
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("env file");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, env_file__values_stay_text, 0, CC_ARRAY_LENGTH(SHELLS));
    tcase_add_loop_test(tcase, env_file__other_names_mean_nothing_to_a_shell, 0, CC_ARRAY_LENGTH(SHELLS));
    tcase_add_loop_test(tcase, env_file__is_private_and_replaced_only_by_a_complete_one, 0, CC_ARRAY_LENGTH(SHELLS));
    tcase_add_test(tcase, env_file__is_not_written_to_a_disk);
    tcase_add_test(tcase, env_file__is_removed);
    tcase_add_loop_test(tcase, env_file__wrapped_command_keeps_words_input_and_exit_code, 0, CC_ARRAY_LENGTH(SHELLS));
    tcase_add_test(tcase, env_file__has_a_limit_below_that_of_linux);
    tcase_add_test(tcase, env_file__names);
    return cc_test_main("env file", tcase);
}
