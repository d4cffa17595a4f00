/* The state-loss annotation. */
#include <check.h>
#include <string.h>

#include "meta/state_loss.h"
#include "support/runner.h"

#define TIME "\"time\":\"2001-09-09T01:46:40Z\""
#define LETTERS_64 "abcdefghijklmnopabcdefghijklmnopabcdefghijklmnopabcdefghijklmnop"

START_TEST(state_loss__round_trip) {
    struct cc_arena arena = {0};
    struct cc_state_loss loss = {
        .time = {1000000000 * CC_NS_PER_S + 5}, .cause = CC_LOSS_VM_GONE, .message = "a \"quoted\" name"};
    struct cc_state_loss read;
    const char *text = cc_state_loss_encode(&loss, &arena);

    ck_assert_ptr_nonnull(strstr(text, TIME));
    ck_assert(cc_state_loss_parse(text, &arena, &read));
    ck_assert_int_eq(read.time.ns, 1000000000 * CC_NS_PER_S);
    ck_assert_str_eq(read.cause, "VMGone");
    ck_assert_str_eq(read.message, loss.message);
    ck_assert(cc_state_loss_parse("{" TIME ",\"cause\":\"" LETTERS_64 "\",\"later\":1}", &arena, &read));
    ck_assert_str_eq(read.message, "");
    cc_arena_done(&arena);
}
END_TEST

START_TEST(state_loss__names_its_vm) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_state_loss loss = {{CC_NS_PER_S}, CC_LOSS_VM_GONE, "vm OTHER vanished", "A1"}, read;

    ck_assert(cc_state_loss_parse(cc_state_loss_encode(&loss, &arena), &arena, &read));
    ck_assert_str_eq(read.vm_id, "A1");
    ck_assert(cc_state_loss_parse("{" TIME ",\"cause\":\"VMStopped\",\"message\":\"vm B2, started\"}", &arena, &read));
    ck_assert_str_eq(read.vm_id, "B2");
}
END_TEST

static const char *const refused[] = {
    NULL,
    "",
    "{",
    "[]",
    "{" TIME "}",
    "{" TIME ",\"cause\":7}",
    "{" TIME ",\"cause\":\"two words\"}",
    "{" TIME ",\"cause\":\"" LETTERS_64 "q\"}",
    "{\"cause\":\"VMGone\"}",
    "{\"time\":\"yesterday\",\"cause\":\"VMGone\"}",
};

START_TEST(state_loss__refuses) {
    struct cc_arena arena = {0};
    struct cc_state_loss read;

    ck_assert(!cc_state_loss_parse(refused[_i], &arena, &read));
    cc_arena_done(&arena);
}
END_TEST

START_TEST(state_loss__is_bounded) {
    struct cc_arena arena = {0};
    struct cc_state_loss read;
    char message[CC_STATE_LOSS_BYTES_MAX + 1] = {0};

    memset(message, 'x', CC_STATE_LOSS_BYTES_MAX / 2);
    ck_assert(cc_state_loss_parse(cc_arena_printf(&arena, "{" TIME ",\"cause\":\"A\",\"message\":\"%s\"}", message),
                                  &arena, &read));
    ck_assert_uint_le(strlen(read.message), CC_STATE_LOSS_MESSAGE_BYTES);
    memset(message, 'x', CC_STATE_LOSS_BYTES_MAX);
    ck_assert(!cc_state_loss_parse(cc_arena_printf(&arena, "{" TIME ",\"cause\":\"A\",\"message\":\"%s\"}", message),
                                   &arena, &read));
    /* What a node writes can be read, however long its message and however much of it must be escaped. */
    memset(message, '\x01', CC_STATE_LOSS_BYTES_MAX);
    struct cc_state_loss loss = {.time = {CC_NS_PER_S}, .cause = LETTERS_64, .message = message};
    ck_assert(cc_state_loss_parse(cc_state_loss_encode(&loss, &arena), &arena, &read));
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_test(tests, state_loss__round_trip);
    tcase_add_test(tests, state_loss__names_its_vm);
    tcase_add_loop_test(tests, state_loss__refuses, 0, sizeof refused / sizeof *refused);
    tcase_add_test(tests, state_loss__is_bounded);
    return cc_test_main("meta state loss", tests);
}
