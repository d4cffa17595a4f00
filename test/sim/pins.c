/* The tags that keep a recorded manifest from the garbage collection after a late write has moved :hibernate. */
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "oci/reference.h"
#include "sim.h"

bool sim_is_pin(const char *tag) {
    return cc_text_starts_with(tag, CC_TAG_HIBERNATE "-");
}

const char *sim_pin_digest(const struct sim_world *world, const struct sim_vm *vm, const char *digest) {
    char pin[32];

    snprintf(pin, sizeof pin, CC_TAG_HIBERNATE "-%.16s", digest + strlen("sha256:"));
    return cc_memory_registry_tag(world->store, vm->name, pin);
}

struct sim_pins sim_pins_of(struct sim_world *world, const struct sim_vm *vm) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    struct sim_pins pins = {0};

    cc_memory_registry_tags(world->store, vm->name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++) {
        uint64_t memory = sim_is_pin(tags.items[i]) ? sim_ledger_value_at(world, vm->name, tags.items[i]) : 0;

        pins.count += memory > 0;
        pins.has_guest |= memory > 0 && sim_memory_includes(world, memory, vm->value);
    }
    return pins;
}
