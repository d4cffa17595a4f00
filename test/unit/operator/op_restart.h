/* Restarts the operator of op_harness.h: whatever it held in memory is gone. */
#ifndef TEST_OP_RESTART_H
#define TEST_OP_RESTART_H

#include "op_harness.h"

#include "cocoonset/pass/pass.h"

/* Only the CocoonSet controller is started again: op_hibernation_pass must not be called afterwards. */
CC_UNUSED static void op_restart_sets(struct op_test *t) {
    struct op_cocoonset_options options = t->controller->options;

    cc_cache_free(t->pods);
    cc_cache_free(t->sets);
    cc_cache_free(t->hibernations);
    cc_cache_free(t->snapshots);
    op_cocoonset_free(t->controller);
    options.sets = t->sets = op_new_cache(t, &cc_cocoonset_resource);
    options.pods = t->pods = op_new_cache(t, &cc_pod_resource);
    options.hibernations = t->hibernations = op_new_cache(t, &cc_cocoonhibernation_resource);
    options.snapshots = t->snapshots = op_new_cache(t, &cc_cocoonsnapshot_resource);
    options.metrics = NULL; /* a registry takes each family once */
    t->controller = op_cocoonset_new(cc_loop_current(), &options);
    struct cc_cache *caches[] = {t->sets, t->pods, t->hibernations, t->snapshots};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(caches); i++)
        cc_cache_start(caches[i]);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(caches); i++)
        ck_assert_int_eq(cc_cache_wait_synced(caches[i], NULL), 0);
}

#endif
