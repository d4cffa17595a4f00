#include "supervise/order.h"

#include <string.h>

#include "system/io.h"

struct cg_order cg_order_load(const struct cg_guest *guest) {
    struct cg_order order = {0};
    size_t bytes = 0;
    char *data CG_AUTO_FREE = cg_read_file(guest->state, "order", SIZE_MAX, &bytes);

    if (bytes >= sizeof order.head) {
        memcpy(&order.head, data, sizeof order.head);
        cg_words_split(&order.words, data + sizeof order.head, bytes - sizeof order.head);
    }
    return order;
}

bool cg_order_save(const struct cg_guest *guest, const struct cg_order *order) {
    size_t bytes = sizeof order->head;

    for (size_t i = 0; i < order->words.count; i++)
        bytes += strlen(order->words.items[i]) + 1;
    char *data CG_AUTO_FREE = cg_resize(NULL, bytes);
    char *to = mempcpy(data, &order->head, sizeof order->head);

    for (size_t i = 0; i < order->words.count; i++)
        to = stpcpy(to, order->words.items[i]) + 1;
    return cg_replace_file(guest->state, "order", data, bytes);
}

struct cg_status cg_status_load(const struct cg_guest *guest) {
    struct cg_status status;

    cg_read_record(guest->state, "status", &status, sizeof status);
    return status;
}

bool cg_status_save(const struct cg_guest *guest, const struct cg_status *status) {
    return cg_replace_file(guest->state, "status", status, sizeof *status);
}
