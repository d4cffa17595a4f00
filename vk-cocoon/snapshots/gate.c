#include "snapshots/gate.h"

#include "base/alloc.h"
#include "base/assert.h"
#include "base/text.h"

struct vk_share {
    struct vk_share *next;
    char *namespace;
    struct cc_semaphore places;
    size_t references;
};

void vk_gate_init(struct vk_gate *gate, size_t size) {
    vk_gate_init_capped(gate, size, size);
}

void vk_gate_init_capped(struct vk_gate *gate, size_t size, size_t share_size) {
    *gate = (struct vk_gate){.size = size, .share_size = share_size};
    cc_semaphore_init(&gate->slots, size);
}

static struct vk_share **find(struct vk_gate *gate, const char *namespace) {
    struct vk_share **link = &gate->shares;

    while (*link && !cc_text_equal((*link)->namespace, namespace))
        link = &(*link)->next;
    return link;
}

struct cc_semaphore *vk_gate_share_ref(struct vk_gate *gate, const char *namespace) {
    struct vk_share **link = find(gate, namespace);

    if (!*link) {
        *link = CC_NEW(struct vk_share);
        (*link)->namespace = cc_xstrdup(namespace);
        cc_semaphore_init(&(*link)->places, gate->share_size);
    }
    (*link)->references++;
    return &(*link)->places;
}

void vk_gate_share_unref(struct vk_gate *gate, const char *namespace) {
    struct vk_share **link = find(gate, namespace), *share = *link;

    cc_assert(share);
    if (--share->references > 0)
        return;
    *link = share->next;
    free(share->namespace);
    free(share);
}

int vk_gate_enter(struct vk_gate *gate, const char *namespace, struct cc_err *err) {
    struct cc_semaphore *places = vk_gate_share_ref(gate, namespace);
    int rc = cc_semaphore_acquire(places, 1, err);

    if (rc == 0) {
        rc = cc_semaphore_acquire(&gate->slots, 1, err);
        if (rc == 0)
            return 0;
        cc_semaphore_release(places, 1);
    }
    vk_gate_share_unref(gate, namespace);
    return rc;
}

bool vk_gate_try_enter(struct vk_gate *gate, const char *namespace) {
    struct cc_semaphore *places = vk_gate_share_ref(gate, namespace);

    if (cc_semaphore_try_acquire(places, 1)) {
        if (cc_semaphore_try_acquire(&gate->slots, 1))
            return true;
        cc_semaphore_release(places, 1);
    }
    vk_gate_share_unref(gate, namespace);
    return false;
}

void vk_gate_leave(struct vk_gate *gate, const char *namespace) {
    struct vk_share *share = *find(gate, namespace);

    cc_assert(share);
    if (gate->is_narrow && !gate->withholds_slot)
        gate->withholds_slot = true;
    else
        cc_semaphore_release(&gate->slots, 1);
    cc_semaphore_release(&share->places, 1);
    vk_gate_share_unref(gate, namespace);
}

void vk_gate_set_narrow(struct vk_gate *gate, bool is_narrow) {
    if (!is_narrow && gate->withholds_slot)
        cc_semaphore_release(&gate->slots, 1);
    gate->withholds_slot = is_narrow && (gate->withholds_slot || cc_semaphore_try_acquire(&gate->slots, 1));
    gate->is_narrow = is_narrow;
}
