/* What the tags previous-* of the bench's VM hold. */
#ifndef TEST_NODE_KEPT_TAGS_H
#define TEST_NODE_KEPT_TAGS_H

#include "base/text.h"
#include "support/node/provider_bench.h"

static inline bool is_kept(struct provider_bench *bench, uint64_t memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(bench->store, N, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (cc_text_starts_with(tags.items[i], "previous-") &&
            provider_bench_tag_memory(bench, tags.items[i]) == memory)
            return true;
    return false;
}

#endif
