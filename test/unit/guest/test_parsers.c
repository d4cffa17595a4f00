#include <arpa/inet.h>
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "agent/message.h"
#include "init/command_line.h"
#include "modules/index.h"
#include "process/password.h"
#include "process/shell_words.h"
#include "process/user.h"
#include "process/variables.h"
#include "setup/request.h"
#include "support/runner.h"

START_TEST(user__resolves_as_in_a_container) {
    static const struct {
        const char *wanted;
        unsigned uid, gid, groups;
        const char *home; /* NULL = refused */
    } rows[] = {{"", 0, 0, 2, "/root"},
                {"app", 7, 8, 3, "/home/app"},
                {"7", 7, 8, 3, "/home/app"},
                {"app:", 7, 8, 3, "/home/app"},
                {"app:staff", 7, 50, 1, "/home/app"},
                {"7:99", 7, 99, 1, "/home/app"},
                {"1234", 1234, 0, 1, "/"},
                {":staff", 0, 50, 1, "/root"},
                {"short", 9, 9, 1, "/"},
                {.wanted = "ap"},
                {.wanted = "app:none"},
                {.wanted = "broken"},
                {.wanted = "-1"},
                {.wanted = "4294967295"},
                {.wanted = "4294967296"}};

    for (size_t i = 0; i < CG_LENGTH(rows); i++) {
        char passwd[] = "#old:x:7:1::/old:\nroot:x:0:0::/root:/bin/sh\n\nbroken:x:::\n1234:x:0:5::/a:\napp:x:7:8::/"
                        "home/app:\nshort:x:9:9";
        char group[] = "app:x:8:app\nstaff:x:50:root,app\nempty:x:51:\nlonger:x:52:apple\nlast:x:53:app";
        struct cg_user user;

        ck_assert_msg(cg_user_resolve(rows[i].wanted, passwd, group, &user) == !!rows[i].home, "%s", rows[i].wanted);
        ck_assert_msg(!rows[i].home || (user.uid == rows[i].uid && user.gid == rows[i].gid &&
                                        user.group_count == rows[i].groups && cg_equal(user.home, rows[i].home)),
                      "%s", rows[i].wanted);
    }
}
END_TEST

START_TEST(user__needs_no_files_for_numbers) {
    struct cg_user user;

    ck_assert(cg_user_resolve("65532:65531", NULL, NULL, &user) && user.uid == 65532 && user.gid == 65531);
    ck_assert(!cg_user_resolve("app", NULL, NULL, &user));
}
END_TEST

START_TEST(variables__keep_quotes_and_newlines) {
    char text[] = "export A=''\nexport B='it'\\''\n$s'\\'''\nexport C='cut";
    struct cg_words variables = {0};

    ck_assert(!cg_variables_parse(text, &variables));
    ck_assert_uint_eq(variables.count, 2);
    ck_assert_str_eq(variables.items[0], "A=");
    ck_assert_str_eq(variables.items[1], "B=it'\n$s'");
    cg_words_done(&variables);
}
END_TEST

START_TEST(variables__may_have_any_name) {
    char text[] = "export A='\n#variable no=1\n'\n#variable -a' $(b)%5C='%0Aexit 9%FF%25=\n#variable a.b=\n";
    const char *const wanted[] = {"A=\n#variable no=1\n", "-a' $(b)\\='\nexit 9\xff%=", "a.b="};
    const char *const malformed[] = {"a=cut", "a\n", "=1\n", "a=%0\n", "a=%", "a=%00\n", "a=%-1\n"};
    struct cg_words variables = {0};

    ck_assert(cg_variables_parse(text, &variables));
    for (size_t i = 0; i < CG_LENGTH(malformed); i++) {
        char *line CG_AUTO_FREE = cg_format("#variable %s", malformed[i]);

        ck_assert_msg(!cg_variables_parse(line, &variables), "%s", malformed[i]);
    }
    ck_assert_uint_eq(variables.count, CG_LENGTH(wanted));
    for (size_t i = 0; i < CG_LENGTH(wanted); i++)
        ck_assert_str_eq(variables.items[i], wanted[i]);
    cg_words_done(&variables);
}
END_TEST

START_TEST(shell_words__only_the_plugins_scripts_are_replaced) {
    char *both[] = {"sh", "-c", "", "cocoon-enter", "-$(a)", "sh", "-c", "", "cocoon-shell", "env", NULL};
    char *others[][6] = {{"sh"},
                         {"sh", "-c", "ls"},
                         {"sh", "-c", "", "sh", "/"},
                         {"sh", "-c", "", "cocoon-enter", "/"},
                         {"echo", "-c", "", "cocoon-shell"}};
    struct cg_shell_words words = cg_shell_words_parse(both);

    ck_assert(cg_equal(words.directory, "-$(a)") && words.appends_shell && words.rest == both + 9);
    for (size_t i = 0; i < CG_LENGTH(others); i++) {
        words = cg_shell_words_parse(others[i]);
        ck_assert(!words.directory && !words.appends_shell && words.rest == others[i]);
    }
}
END_TEST

START_TEST(image__keeps_order_and_skips_unknown_records) {
    static const char data[] = "cmd=a\0later=1\0cmd=\0env=K=V\0workdir=srv\0volume=/a\0volume=b\0user=cut";
    struct cg_image image = cg_image_parse(data, sizeof data - 1);

    ck_assert(image.cmd.count == 2 && cg_equal(image.cmd.items[1], "") && !image.cmd.items[2]);
    ck_assert_str_eq(image.env.items[0], "K=V");
    ck_assert_str_eq(image.workdir, "/srv");
    ck_assert_str_eq(image.user, "");
    ck_assert(image.volumes.count == 2 && cg_equal(image.volumes.items[1], "/b") && image.stop_signal == 0);
    cg_image_done(&image);
}
END_TEST

START_TEST(image__names_its_stop_signal_as_docker_does) {
    static const struct {
        const char *text;
        int number;
    } rows[] = {{"SIGINT", 2},   {"quit", 3}, {"9", 9},       {"SIGRTMIN+3", 37}, {"RTMIN", 34},
                {"RTMAX-1", 63}, {"65", 0},   {"RTMIN-1", 0}, {"RTMIN+31", 0},    {"SIG", 0}};

    for (size_t i = 0; i < CG_LENGTH(rows); i++) {
        char *record CG_AUTO_FREE = cg_format("stopsignal=%s", rows[i].text);
        struct cg_image image = cg_image_parse(record, strlen(record) + 1);

        ck_assert_int_eq(image.stop_signal, rows[i].number);
        cg_image_done(&image);
    }
}
END_TEST

START_TEST(password__only_a_usable_one_of_root_changes) {
    static const char *const rows[][2] = {{"root:$6$a:1::\nb:$1:\n", "root:*:1::\nb:$1:\n"},
                                          {"groot:a:\nroot::0", "groot:a:\nroot:*:0"},
                                          {"root:xyz:", "root:*:"},
                                          {"root:x:0:0"},
                                          {"root:!$6$a:"},
                                          {"root:*:"},
                                          {""}};

    for (size_t i = 0; i < CG_LENGTH(rows); i++) {
        char *text CG_AUTO_FREE = cg_password_remove(rows[i][0]);

        ck_assert_pstr_eq(text, rows[i][1]);
    }
}
END_TEST

START_TEST(command_line__of_the_cli) {
    char text[] = "cocoon.layers=/dev/vdb,/dev/vda cocoon.cow=cow rw cocoon.hostname=vm ip=dhcp "
                  "ip=10.0.0.2::10.0.0.1:255.255.0.0:vm:eth1:off:10.0.0.3 ip=10.0.0.9:::255.0.0.0:vm:eth16:off\n";
    struct cg_command_line line;

    ck_assert(cg_command_line_parse(text, &line));
    ck_assert(line.layer_count == 2 && cg_equal(line.layers[0], "/dev/vdb") && cg_equal(line.hostname, "vm"));
    struct cg_command_line mounting;

    ck_assert(!line.states_mounts && line.mount_count == 0);
    ck_assert(cg_command_line_parse((char[]){"cocoon.layers=a cocoon.cow=b cocoon.mounts=16"}, &mounting));
    ck_assert(mounting.states_mounts && mounting.mount_count == 16);
    ck_assert(!cg_command_line_parse((char[]){"cocoon.layers=a cocoon.cow=b cocoon.mounts=17"}, &mounting));
    ck_assert(!line.addresses[0].ip && line.addresses[1].ip == inet_addr("10.0.0.2"));
    ck_assert(line.addresses[1].gateway == inet_addr("10.0.0.1") && line.addresses[1].mask == inet_addr("255.255.0.0"));
    ck_assert(line.resolvers[0] == inet_addr("10.0.0.3") && !line.resolvers[1]);
    ck_assert(!cg_command_line_parse((char[]){"root=/dev/sda1 ro"}, &line));
    ck_assert(!cg_command_line_parse((char[]){"cocoon.layers=a, cocoon.cow=b"}, &line));
}
END_TEST

static bool parse_setup(const char *word, char *input, struct cg_setup_request *ret) {
    char *copy CG_AUTO_FREE = cg_format("%s", word);

    return cg_setup_request_parse(3, (char *[]){"name=a", "vm=b", copy}, input, ret);
}

START_TEST(setup__words_and_input) {
    static const char *const malformed[] = {"name=",
                                            "name=a b",
                                            "time=x",
                                            "time=1.x",
                                            "nic=02:00,,",
                                            "nic=02:00:00:00:00:01,10.0.0.2,",
                                            "nic=02:00:00:00:00:01,10.0.0.2/33,",
                                            "nic=02:00:00:00:00:01,10.0.0.2/8,x"};
    struct cg_setup_request request;
    char input[] = "seed=ab new_id=c";

    ck_assert(parse_setup("time=12.5", input, &request) && request.time.tv_sec == 12 &&
              request.time.tv_nsec == 500000000);
    ck_assert(cg_equal(request.seed, "ab") && cg_equal(request.new_id, ""));
    ck_assert(parse_setup("nic=02:00:00:00:00:01,10.0.0.2/20,", NULL, &request));
    ck_assert(request.nics.items[0].address.mask == inet_addr("255.255.240.0"));
    ck_assert(parse_setup("of-a-later-release", NULL, &request));
    for (size_t i = 0; i < CG_LENGTH(malformed); i++)
        ck_assert_msg(!parse_setup(malformed[i], NULL, &request), "%s", malformed[i]);
}
END_TEST

START_TEST(message__malformed_ones_are_refused) {
    static const char *const rows[] = {"",
                                       "[]",
                                       "{}",
                                       "{\"type\":\"exec\",\"argv\":[1]}",
                                       "{\"type\":\"exec\",\"argv\":\"a\"}",
                                       "{\"type\":\"exec\",\"argv\":[\"a\\u0000\"]}",
                                       "{\"type\":\"exec\",\"env\":{\"A=\":\"\"}}",
                                       "{\"type\":\"stdin\",\"data\":\"YQ=\"}",
                                       "{\"type\":\"stdin\",\"data\":\"Y===\"}",
                                       "{\"type\":\"stdin\",\"data\":\"}"};
    struct cg_message message;

    for (size_t i = 0; i < CG_LENGTH(rows); i++)
        ck_assert_msg(!cg_message_parse(rows[i], strlen(rows[i]), &message), "%s", rows[i]);
}
END_TEST

static void expect_words(struct cg_words words, const char *const *expected) {
    size_t count = 0;

    for (; expected[count]; count++)
        ck_assert_str_eq(count < words.count ? words.items[count] : "", expected[count]);
    ck_assert_uint_eq(words.count, count);
    cg_words_done(&words);
}

START_TEST(modules__load_after_what_they_need) {
    const char *list = "k/dm-mod.ko.xz:\n\nk/dm.ko:\nk/br_net.ko.xz: k/bridge.ko.xz k/stp.ko.xz\nk/ext4.ko";

    expect_words(cg_module_files(list, "br-net"),
                 (const char *[]){"k/stp.ko.xz", "k/bridge.ko.xz", "k/br_net.ko.xz", NULL});
    expect_words(cg_module_files(list, "dm_mod"), (const char *[]){"k/dm-mod.ko.xz", NULL});
    expect_words(cg_module_files(list, "dm"), (const char *[]){"k/dm.ko", NULL});
    expect_words(cg_module_files(list, "ext4"), (const char *[]){"k/ext4.ko", NULL});
    expect_words(cg_module_files(list, "br"), (const char *[]){NULL});
    expect_words(cg_module_files(list, "k/dm"), (const char *[]){NULL});
    expect_words(cg_module_files(list, ""), (const char *[]){NULL});
}
END_TEST

START_TEST(modules__are_found_by_their_aliases) {
    const char *list = "# Aliases\nalias crypto-aes one\nalias crypto_aes two\nalias broken\nalias major-[2-4]-* three";

    expect_words(cg_modules_with_alias(list, "crypto-aes"), (const char *[]){"one", "two", NULL});
    expect_words(cg_modules_with_alias(list, "major-3-17"), (const char *[]){"three", NULL});
    expect_words(cg_modules_with_alias(list, "major-5-17"), (const char *[]){NULL});
    expect_words(cg_modules_with_alias(list, "broken"), (const char *[]){NULL});
    expect_words(cg_modules_with_alias(list, "*"), (const char *[]){NULL});
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("parsers");
    tcase_add_test(tests, user__resolves_as_in_a_container);
    tcase_add_test(tests, user__needs_no_files_for_numbers);
    tcase_add_test(tests, variables__keep_quotes_and_newlines);
    tcase_add_test(tests, variables__may_have_any_name);
    tcase_add_test(tests, shell_words__only_the_plugins_scripts_are_replaced);
    tcase_add_test(tests, image__keeps_order_and_skips_unknown_records);
    tcase_add_test(tests, image__names_its_stop_signal_as_docker_does);
    tcase_add_test(tests, password__only_a_usable_one_of_root_changes);
    tcase_add_test(tests, command_line__of_the_cli);
    tcase_add_test(tests, setup__words_and_input);
    tcase_add_test(tests, message__malformed_ones_are_refused);
    tcase_add_test(tests, modules__load_after_what_they_need);
    tcase_add_test(tests, modules__are_found_by_their_aliases);
    return cc_test_main("parsers", tests);
}
