/* The port to other nodes: what one host has of a snapshot appears in a directory of another. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/text.h"
#include "oci/tar.h"
#include "pre_copy.h"
#include "sim.h"
#include "snapshots/peers.h"
#include "snapshots/staging.h"
#include "support/node/fake_disks.h"
#include "support/node/fake_host_internal.h"

#define URL_PREFIX "sim://"
#define FETCH_MS 60000 /* the real one gives up when nothing moves for 30 s */
#define SLOW_MAX_MS 5000
#define ARCHIVE_BYTES_MAX ((size_t)16 * 1024 * 1024)
#define DAMAGED_BIT (UINT64_C(1) << 40)

static struct sim_daemon *find_peer(struct sim_world *world, const char *name) {
    for (size_t i = 0; i < world->node_count; i++)
        if (cc_text_equal(world->nodes[i].name, name))
            return &world->nodes[i];
    return NULL;
}

static CC_NO_YIELD int locate(void *ctx, const char *node_name, struct cc_arena *arena, const char **ret_url,
                              struct cc_err *err) {
    struct sim_daemon *daemon = ctx;

    if (!find_peer(daemon->world, node_name))
        return cc_err_set(err, CC_NOT_FOUND, "there is no cocoon node %.64s", node_name);
    *ret_url = cc_arena_printf(arena, URL_PREFIX "%s", node_name);
    return 0;
}

/* A file of the archive, which has no sparse ones, arrives in one part. */
static void unpack(const struct cc_buf *archive, const char *directory, struct cc_arena *arena) {
    struct cc_tar_reader *reader cc_cleanup(cc_tar_reader_free_p) = cc_tar_reader_new();
    enum cc_tar_event event;
    const char *bytes;
    size_t count;

    cc_tar_reader_feed(reader, archive->data, archive->len);
    while (cc_tar_reader_next(reader, &event, &bytes, &count, NULL) == 0 && event != CC_TAR_END) {
        const char *name = event == CC_TAR_DATA ? cc_tar_reader_entry(reader)->name : NULL;

        if (!name || cc_text_equal(name, CC_SNAPSHOT_ENVELOPE))
            continue;
        FILE *file = fopen(cc_arena_printf(arena, "%s/%s", directory, name), "we");

        cc_assert(file);
        size_t written = fwrite(bytes, 1, count, file);
        int closed = fclose(file);

        cc_assert(written == count && closed == 0);
    }
}

/* The node's own verification reads real files. Their path is random, so it must not reach the timeline. */
CC_YIELDS static int verify(struct sim_world *world, const struct vk_peer_fetch *wanted, const struct fake_host *host,
                            const struct fake_snapshot *sent, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_buf archive cc_cleanup(cc_buf_done);
    const char *directory = mkdtemp(cc_arena_printf(&arena, "%s/peer-XXXXXX", world->directory));

    cc_assert(directory);
    cc_buf_init(&archive, ARCHIVE_BYTES_MAX);
    fake_archive_write(host, sent, &archive);
    unpack(&archive, directory, &arena);
    int rc = wanted->verify(wanted->verify_ctx, directory, err);

    vk_staging_remove(directory);
    return rc;
}

/* What the peer answers now; it may have died, or lost the snapshot, since it was asked. is_damaged: its disk returns
 * other memory than was pushed, which no checksum of the transfer shows. */
CC_YIELDS static int copy(struct sim_daemon *daemon, const char *url, const struct vk_peer_fetch *wanted,
                          bool is_damaged, struct cc_arena *arena, const char **ret_directory, struct cc_err *err) {
    struct sim_world *world = daemon->world;
    struct sim_daemon *peer = find_peer(world, url + strlen(URL_PREFIX));
    const char *vm_name = wanted->vm_name, *id = wanted->config->snapshot_id;

    if (!peer || !peer->is_running || peer->is_dead || peer->is_cut_off || daemon->is_cut_off)
        return cc_err_set(err, CC_UNAVAILABLE, "connection refused");
    struct fake_host *host = world->hosts[peer->index];
    if (!fake_host_has_snapshot(host, vm_name))
        return cc_err_set(err, CC_UNAVAILABLE, "the peer answered 404");
    struct fake_snapshot sent = *fake_snapshot_find(host, vm_name);
    const char *directory =
        cc_arena_printf(arena, "/sim/%s/%s-%016llx", daemon->name, vm_name, (unsigned long long)cc_random());

    if (!cc_text_equal(sent.id, id))
        return cc_err_set(err, CC_CONFLICT, "peer has snapshot %s, registry says %s", sent.id, id);
    if (is_damaged && !wanted->verify)
        return cc_err_set(err, CC_PROTOCOL, "checksum mismatch");
    sent.memory ^= is_damaged ? DAMAGED_BIT : 0;
    fake_host_add_directory(world->hosts[daemon->index], directory, sent.memory);
    fake_disks_name_in_directory(world->hosts[daemon->index], directory, host, vm_name);
    *ret_directory = directory;
    return wanted->verify ? verify(world, wanted, host, &sent, err) : 0;
}

static int fetch(void *ctx, const char *url, const struct vk_peer_fetch *wanted, struct cc_arena *arena,
                 const char **ret_directory, struct cc_err *err) {
    struct sim_daemon *daemon = ctx;
    struct sim_passage passage;
    char what[192];
    CC_DEADLINE_MS(FETCH_MS);

    snprintf(what, sizeof what, "peer fetch %s from %s", wanted->vm_name, url);
    int rc = sim_port_enter(daemon, SIM_PORT_HOST, false, what, &passage, err);
    if (rc != 0)
        return rc;
    bool is_damaged = passage.way == SIM_WAY_REFUSED || daemon->world->peers_send_damage;
    rc = cc_sleep_ms((int64_t)sim_random_below(&daemon->world->latency_random, SLOW_MAX_MS), err);
    if (rc == 0)
        rc = copy(daemon, url, wanted, is_damaged, arena, ret_directory, err);
    rc = sim_port_leave(&passage, rc, err);
    return rc == 0 && passage.way == SIM_WAY_LOST ? cc_err_set(err, CC_UNAVAILABLE, "connection reset") : rc;
}

static int prefetch(void *ctx, const char *node_name, const struct vk_prefetch_request *request, struct cc_err *err) {
    struct sim_daemon *daemon = ctx, *target = find_peer(daemon->world, node_name);
    int64_t *tally = daemon->world->result->tally.actions[SIM_PREFETCH];
    struct sim_passage passage;
    int rc = sim_port_enter(daemon, SIM_PORT_HOST, false, "peer prefetch", &passage, err);

    if (rc != 0)
        return rc;
    tally[0]++;
    if (passage.way == SIM_WAY_REFUSED)
        return cc_err_set(err, CC_UNAVAILABLE, "the peer returned 404");
    rc = target && !target->is_cut_off && !daemon->is_cut_off ? sim_node_prefetch(target, request, err)
                                                              : cc_err_set(err, CC_UNAVAILABLE, "no route to host");
    tally[1] += rc == 0;
    rc = sim_port_leave(&passage, rc, err);
    return rc == 0 && passage.way == SIM_WAY_LOST ? cc_err_set(err, CC_UNAVAILABLE, "connection reset") : rc;
}

struct vk_peer_port sim_peer_port(struct sim_daemon *daemon) {
    return (struct vk_peer_port){.locate = locate, .fetch = fetch, .prefetch = prefetch, .ctx = daemon};
}
