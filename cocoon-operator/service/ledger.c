#include "service/ledger.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

#define FREED "freed"
#define LINE_BYTES 64
#define HASH_FACTOR 131
#define PORT_MAX 65535

struct entry {
    char uid[OP_LEDGER_UID_BYTES]; /* "" = not in use */
    int32_t port;
    bool is_needed;       /* during an update */
    struct cc_wall freed; /* set = quarantined */
    struct entry *next;   /* in its bucket */
};
struct op_ledger {
    struct entry entries[OP_HOLDING_PORT_COUNT];
    struct entry *buckets[OP_HOLDING_PORT_COUNT]; /* of the entries in use, by UID, which no user chooses */
};

static bool fits(const char *uid) {
    return !cc_text_is_empty(uid) && strlen(uid) < OP_LEDGER_UID_BYTES;
}

static bool is_available(const struct entry *entry) {
    return !*entry->uid && !cc_wall_is_set(entry->freed);
}

static size_t bucket_of(const char *uid) {
    size_t bucket = 0;
    for (const char *at = cc_text_or(uid, ""); *at; at++)
        bucket = (bucket * HASH_FACTOR + (unsigned char)*at) % OP_HOLDING_PORT_COUNT;
    return bucket;
}

static void assign(struct op_ledger *ledger, struct entry *entry, const char *uid, int32_t port) {
    struct entry **bucket = &ledger->buckets[bucket_of(uid)];
    *entry = (struct entry){.port = port, .next = *bucket};
    *bucket = entry;
    snprintf(entry->uid, sizeof entry->uid, "%s", uid);
}

static void leave_bucket(struct op_ledger *ledger, const struct entry *entry) {
    struct entry **link = &ledger->buckets[bucket_of(entry->uid)];
    while (*link && *link != entry)
        link = &(*link)->next;
    *link = entry->next;
}

static bool parse_line(struct op_ledger *ledger, char *line) {
    const char *first = strsep(&line, " "), *owner = strsep(&line, " ");
    int32_t holding_port, port;
    if (!line ||
        !cc_parse_int32(first, OP_HOLDING_PORT_FIRST, OP_HOLDING_PORT_FIRST + OP_HOLDING_PORT_COUNT - 1, &holding_port))
        return false;
    struct entry *entry = &ledger->entries[holding_port - OP_HOLDING_PORT_FIRST];
    if (!is_available(entry))
        return false;
    if (cc_text_equal(owner, FREED))
        return cc_rfc3339_parse(line, &entry->freed);
    if (!fits(owner) || !cc_parse_int32(line, 1, PORT_MAX, &port))
        return false;
    assign(ledger, entry, owner, port);
    return true;
}

int op_ledger_parse(const char *text, struct op_ledger **ret, struct cc_err *err) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(text);
    struct op_ledger *ledger = CC_NEW(struct op_ledger);
    char *rest = copy;
    for (size_t number = 1; rest; number++) {
        char *line = strsep(&rest, "\n");
        if (*line && !parse_line(ledger, line)) {
            op_ledger_free(ledger);
            return cc_err_set(err, CC_INVALID, "line %zu is malformed or repeats a port: correct or remove it", number);
        }
    }
    *ret = ledger;
    return 0;
}

char *op_ledger_format(const struct op_ledger *ledger) {
    char *text = cc_xcalloc(OP_HOLDING_PORT_COUNT, LINE_BYTES), *end = text;
    char time[CC_RFC3339_BYTES];
    for (int i = 0; i < OP_HOLDING_PORT_COUNT; i++) {
        const struct entry *entry = &ledger->entries[i];
        if (*entry->uid)
            end += snprintf(end, LINE_BYTES, "%d %s %d\n", OP_HOLDING_PORT_FIRST + i, entry->uid, (int)entry->port);
        else if (cc_wall_is_set(entry->freed))
            end += snprintf(end, LINE_BYTES, "%d " FREED " %s\n", OP_HOLDING_PORT_FIRST + i,
                            cc_rfc3339_seconds(entry->freed, time));
    }
    return text;
}

void op_ledger_free(struct op_ledger *ledger) {
    free(ledger);
}

static bool belongs_to(const struct entry *entry, const struct op_port_claim *claim) {
    return entry->port == claim->port && cc_text_equal(entry->uid, claim->uid);
}

int32_t op_ledger_find(const struct op_ledger *ledger, const struct op_port_claim *claim) {
    if (op_is_holding_port(claim->known) && belongs_to(&ledger->entries[claim->known - OP_HOLDING_PORT_FIRST], claim))
        return claim->known;
    const struct entry *lowest = NULL;
    for (const struct entry *entry = ledger->buckets[bucket_of(claim->uid)]; entry; entry = entry->next)
        if (belongs_to(entry, claim) && (!lowest || entry < lowest))
            lowest = entry;
    return lowest ? OP_HOLDING_PORT_FIRST + (int32_t)(lowest - ledger->entries) : 0;
}

static struct entry *entry_of(struct op_ledger *ledger, int32_t holding_port) {
    return op_is_holding_port(holding_port) ? &ledger->entries[holding_port - OP_HOLDING_PORT_FIRST] : NULL;
}

static void mark_needed(struct op_ledger *ledger, int32_t holding_port) {
    struct entry *entry = entry_of(ledger, holding_port);
    if (entry)
        entry->is_needed = true;
}

/* The end of a quarantine alone is not worth a write. */
static bool free_unneeded(struct op_ledger *ledger, const struct op_port_demand *demand, struct cc_wall now) {
    bool has_changed = false;
    for (size_t i = 0; i < demand->claim_count; i++)
        mark_needed(ledger, op_ledger_find(ledger, &demand->claims[i]));
    for (size_t i = 0; i < demand->published_count; i++)
        mark_needed(ledger, demand->published[i]);
    for (size_t i = 0; i < OP_HOLDING_PORT_COUNT; i++) {
        struct entry *entry = &ledger->entries[i];
        if (entry->is_needed) {
            entry->is_needed = false;
        } else if (*entry->uid) {
            leave_bucket(ledger, entry);
            *entry = (struct entry){.freed = now};
            has_changed = true;
        } else if (cc_wall_is_set(entry->freed) && entry->freed.ns < now.ns - OP_QUARANTINE_S * CC_NS_PER_S) {
            *entry = (struct entry){0};
        }
    }
    return has_changed;
}

static bool lacks_port(const struct op_ledger *ledger, const struct op_port_claim *claim) {
    return fits(claim->uid) && op_ledger_find(ledger, claim) == 0;
}

/* Restores a ledger that was deleted. */
static bool assign_known(struct op_ledger *ledger, const struct op_port_demand *demand) {
    bool has_changed = false;
    for (size_t i = 0; i < demand->claim_count; i++) {
        const struct op_port_claim *claim = &demand->claims[i];
        struct entry *entry = entry_of(ledger, claim->known);
        if (entry && is_available(entry) && lacks_port(ledger, claim)) {
            assign(ledger, entry, claim->uid, claim->port);
            has_changed = true;
        }
    }
    return has_changed;
}

static bool assign_new(struct op_ledger *ledger, const struct op_port_demand *demand, size_t start) {
    bool has_changed = false;
    size_t next = 0;
    for (size_t i = 0; i < OP_HOLDING_PORT_COUNT; i++) {
        struct entry *entry = &ledger->entries[(start + i) % OP_HOLDING_PORT_COUNT];
        if (!is_available(entry))
            continue;
        while (next < demand->claim_count && !lacks_port(ledger, &demand->claims[next]))
            next++;
        if (next == demand->claim_count)
            break;
        assign(ledger, entry, demand->claims[next].uid, demand->claims[next].port);
        next++;
        has_changed = true;
    }
    return has_changed;
}

bool op_ledger_update(struct op_ledger *ledger, const struct op_port_demand *demand, struct cc_wall now,
                      uint64_t random) {
    bool has_changed = free_unneeded(ledger, demand, now);
    has_changed |= assign_known(ledger, demand);
    has_changed |= assign_new(ledger, demand, (size_t)(random % OP_HOLDING_PORT_COUNT));
    return has_changed;
}
