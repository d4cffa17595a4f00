#include "supervise/ensure.h"

#include <stdio.h>
#include <sys/eventfd.h>

#include "process/variables.h"
#include "supervise/order.h"
#include "system/io.h"

#define START_MS 1000
#define START_POLL_MS 10
/* Long enough to see a program fail at once. */
#define OBSERVE_MS 20
enum { ID, VARIABLES, DIRECTORY, MODE, WORDS };

static bool parse(const struct cg_image *image, size_t count, char **words, struct cg_order *order) {
    if (count < WORDS || !cg_copy(order->head.id, sizeof order->head.id, words[ID]))
        return false;
    bool takes_words = cg_equal(words[MODE], "own") || cg_equal(words[MODE], "image");
    bool uses_image = cg_equal(words[MODE], "default") || cg_equal(words[MODE], "image");

    order->head.needs_variables = cg_equal(words[VARIABLES], "required");
    order->head.has_words = takes_words && count > WORDS;
    cg_words_add(&order->words, words[DIRECTORY]);
    if (uses_image)
        cg_words_extend(&order->words, image->entrypoint.items);
    if (order->head.has_words)
        cg_words_extend(&order->words, words + WORDS);
    else if (uses_image)
        cg_words_extend(&order->words, image->cmd.items);
    return (takes_words || uses_image || cg_equal(words[MODE], "none")) &&
           (order->head.needs_variables || cg_equal(words[VARIABLES], "optional"));
}

static int report(const struct cg_guest *guest, unsigned number, bool is_new) {
    int64_t deadline_ms = cg_now_ms() + START_MS;
    struct cg_status status = cg_status_load(guest);

    while (is_new && (status.number < number || status.state == CG_COMMAND_STARTING) && cg_now_ms() < deadline_ms) {
        cg_pause_ms(START_POLL_MS);
        status = cg_status_load(guest);
    }
    if (is_new && !status.is_finished) {
        cg_pause_ms(OBSERVE_MS);
        status = cg_status_load(guest);
    }
    if (status.number != number || status.state == CG_COMMAND_NO_VARIABLES)
        return CG_COMMAND_STARTING;
    if (status.state == CG_COMMAND_EXITED)
        dprintf(STDOUT_FILENO, "exit-code=%d\n", status.exit_code);
    return status.state == CG_COMMAND_RUNNING && is_new && !status.is_finished ? CG_COMMAND_STARTED : (int)status.state;
}

static int ensure(const struct cg_guest *guest, struct cg_order *order, bool is_default) {
    int lock CG_AUTO_CLOSE = cg_lock(guest->state, "order.lock", true);
    struct cg_order last = cg_order_load(guest);
    bool is_new = last.head.number == 0 || !cg_equal(last.head.id, order->head.id);

    cg_words_done(&last.words);
    if (is_default && last.head.has_words)
        return CG_COMMAND_RUNNING;
    if (order->head.needs_variables && !cg_variables_exist(guest))
        return CG_COMMAND_NO_VARIABLES;
    if (last.head.number == 0 && order->words.count < 2)
        return CG_COMMAND_RUNNING;
    order->head.number = last.head.number + is_new;
    if (lock < 0 ||
        ((is_new || order->head.needs_variables != last.head.needs_variables) && !cg_order_save(guest, order))) {
        cg_fail("record the command");
        return CG_COMMAND_UNSUITABLE;
    }
    cg_close(&lock);
    /* Also for an unchanged order: the call that saved it may have been killed here. */
    eventfd_write(guest->wake_supervisor, 1);
    return report(guest, order->head.number, is_new);
}

int cg_ensure(const struct cg_guest *guest, size_t count, char **words) {
    struct cg_order order = {0};
    int code = CG_EXIT_USAGE;

    if (parse(&guest->image, count, words, &order))
        code = ensure(guest, &order, cg_equal(words[MODE], "default"));
    else
        fputs("cocoon-guest: usage: ensure ID required|optional DIRECTORY own|image|default|none [WORD...]\n", stderr);
    cg_words_done(&order.words);
    return code;
}
