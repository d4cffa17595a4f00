#include "machine/qcow2.h"

#include <endian.h>
#include <errno.h>
#include <stddef.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define CLUSTER ((int64_t)QCOW2_CLUSTER_BYTES)
#define CLUSTER_BITS 12
#define MAGIC 0x514649FBU
#define VERSION 3
#define REFCOUNT_ORDER 4      /* 16 bits */
#define ENTRIES (CLUSTER / 8) /* in one cluster of a table */
/* Bits of an entry of the L1 or an L2 table. The compression flag and the reserved bits are refused. */
#define ENTRY_OFFSET UINT64_C(0x00FFFFFFFFFFF000)
#define ENTRY_COPIED (UINT64_C(1) << 63)
#define ENTRY_ZERO UINT64_C(1)

/* Where a new file has its parts, in clusters. */
enum { HEADER, REFCOUNT_TABLE, REFCOUNT_BLOCK, L1_TABLE };

/* Big-endian. */
struct header {
    uint32_t magic, version;
    uint64_t backing_name_offset;
    uint32_t backing_name_bytes, cluster_bits;
    uint64_t disk_bytes;
    uint32_t encryption, l1_entries;
    uint64_t l1_offset, refcount_table_offset;
    uint32_t refcount_table_clusters, snapshots;
    uint64_t snapshots_offset, incompatible_features, compatible_features, autoclear_features;
    uint32_t refcount_order, header_bytes;
};
static_assert(sizeof(struct header) == 104, "the header of version 3 has no padding");

static int64_t l1_entries_of(int64_t disk_bytes) {
    return howmany(disk_bytes, ENTRIES * CLUSTER);
}

static int check_size(int64_t disk_bytes, struct cc_err *err) {
    if (disk_bytes <= 0 || disk_bytes > QCOW2_DISK_BYTES_MAX || disk_bytes % CLUSTER != 0)
        return cc_err_set(err, CC_PROTOCOL, "a disk of %lld bytes cannot have an overlay", (long long)disk_bytes);
    return 0;
}

static bool put(int fd, int64_t cluster, const void *bytes, size_t count) {
    errno = ENOSPC; /* of a short write */
    return pwrite(fd, bytes, count, cluster * CLUSTER) == (ssize_t)count;
}

int qcow2_create(int fd, int64_t disk_bytes, struct cc_err *err) {
    int rc = check_size(disk_bytes, err);
    if (rc)
        return rc;
    int64_t l1_entries = l1_entries_of(disk_bytes), clusters = L1_TABLE + howmany(l1_entries, ENTRIES);
    const struct header header = {.magic = htobe32(MAGIC),
                                  .version = htobe32(VERSION),
                                  .cluster_bits = htobe32(CLUSTER_BITS),
                                  .disk_bytes = htobe64((uint64_t)disk_bytes),
                                  .l1_entries = htobe32((uint32_t)l1_entries),
                                  .l1_offset = htobe64(L1_TABLE * CLUSTER),
                                  .refcount_table_offset = htobe64(REFCOUNT_TABLE * CLUSTER),
                                  .refcount_table_clusters = htobe32(1),
                                  .refcount_order = htobe32(REFCOUNT_ORDER),
                                  .header_bytes = htobe32(sizeof header)};
    const uint64_t block = htobe64(REFCOUNT_BLOCK * CLUSTER);
    uint16_t refcounts[CLUSTER / 2] = {0}; /* the largest disk takes 1027 of them */
    for (int64_t i = 0; i < clusters; i++)
        refcounts[i] = htobe16(1);
    if (ftruncate(fd, clusters * CLUSTER) || !put(fd, HEADER, &header, sizeof header) ||
        !put(fd, REFCOUNT_TABLE, &block, sizeof block) || !put(fd, REFCOUNT_BLOCK, refcounts, sizeof refcounts))
        return cc_err_errno(err, errno, "write an overlay");
    return 0;
}

struct walk {
    int fd;
    int64_t disk_bytes, file_bytes;
    int64_t unclaimed_bytes; /* of the file; without snapshots, no cluster is used twice */
    struct visitor visitor;
    struct cc_layered_extent pending; /* not yet visited, since the next cluster may continue it */
};

static int get(const struct walk *walk, uint64_t offset, void *into, size_t count, struct cc_err *err) {
    if (offset > (uint64_t)walk->file_bytes || count > (uint64_t)walk->file_bytes - offset)
        return cc_err_set(err, CC_PROTOCOL, "the overlay is truncated");
    errno = EIO; /* of a short read */
    if (pread(walk->fd, into, count, (off_t)offset) != (ssize_t)count)
        return cc_err_errno(err, errno, "read the overlay");
    return 0;
}

static int read_header(const struct walk *walk, uint64_t *ret_l1_offset, struct cc_err *err) {
    struct header header = {0};
    int rc = get(walk, 0, &header, sizeof header, err);
    if (rc)
        return rc;
    if (be32toh(header.magic) != MAGIC || be32toh(header.version) != VERSION ||
        be32toh(header.cluster_bits) != CLUSTER_BITS || header.backing_name_offset || header.encryption ||
        header.snapshots || header.incompatible_features)
        return cc_err_set(err, CC_PROTOCOL, "the overlay has an unsupported header, or QEMU has marked it as corrupt");
    *ret_l1_offset = be64toh(header.l1_offset);
    if (be64toh(header.disk_bytes) != (uint64_t)walk->disk_bytes ||
        be32toh(header.l1_entries) < l1_entries_of(walk->disk_bytes))
        return cc_err_set(err, CC_PROTOCOL, "the overlay is of a disk with another size");
    if (*ret_l1_offset == 0 || *ret_l1_offset & ~ENTRY_OFFSET)
        return cc_err_set(err, CC_PROTOCOL, "the overlay's L1 table has a bad offset");
    return 0;
}

static int claim(struct walk *walk, int64_t offset, struct cc_err *err) {
    walk->unclaimed_bytes -= CLUSTER;
    if (offset > walk->file_bytes - CLUSTER || walk->unclaimed_bytes < 0)
        return cc_err_set(err, CC_PROTOCOL, "the overlay refers to clusters that it does not have");
    return 0;
}

static void flush(struct walk *walk) {
    if (walk->pending.length > 0)
        walk->visitor.visit(walk->visitor.ctx, walk->pending);
}

static void add_cluster(struct walk *walk, int64_t offset, int64_t delta_offset) {
    struct cc_layered_extent *pending = &walk->pending;
    int64_t continued =
        pending->delta_offset == CC_LAYERED_ZERO ? CC_LAYERED_ZERO : pending->delta_offset + pending->length;
    if (offset != pending->offset + pending->length || delta_offset != continued) {
        flush(walk);
        *pending = (struct cc_layered_extent){offset, 0, delta_offset};
    }
    pending->length += CLUSTER;
}

/* first: the offset in the disk of the table's first entry. */
static int walk_l2(struct walk *walk, int64_t table, int64_t first, struct cc_err *err) {
    uint64_t entries[ENTRIES] = {0};
    int rc = claim(walk, table, err);
    if (rc == 0)
        rc = get(walk, (uint64_t)table, entries, sizeof entries, err);
    for (int64_t i = 0; rc == 0 && i < ENTRIES && first + i * CLUSTER < walk->disk_bytes; i++) {
        uint64_t entry = be64toh(entries[i]);
        int64_t data = (int64_t)(entry & ENTRY_OFFSET);
        if (entry & ~(ENTRY_OFFSET | ENTRY_COPIED | ENTRY_ZERO))
            return cc_err_set(err, CC_PROTOCOL, "the overlay has a compressed or damaged cluster");
        if (entry & ENTRY_ZERO)
            add_cluster(walk, first + i * CLUSTER, CC_LAYERED_ZERO);
        else if (data && (rc = claim(walk, data, err)) == 0)
            add_cluster(walk, first + i * CLUSTER, data);
    }
    return rc;
}

int qcow2_walk(int fd, int64_t disk_bytes, struct visitor visitor, struct cc_err *err) {
    struct stat status;
    if (fstat(fd, &status))
        return cc_err_errno(err, errno, "read the overlay");
    struct walk walk = {fd, disk_bytes, status.st_size, status.st_size, visitor, {0}};
    uint64_t l1_offset = 0, entries[ENTRIES] = {0};
    int rc = check_size(disk_bytes, err);
    if (rc == 0)
        rc = read_header(&walk, &l1_offset, err);
    for (int64_t i = 0, count = rc ? 0 : l1_entries_of(disk_bytes); rc == 0 && i < count; i++) {
        if (i % ENTRIES == 0 &&
            (rc = get(&walk, l1_offset + (uint64_t)i * 8, entries, (size_t)MIN(count - i, ENTRIES) * 8, err)) != 0)
            break;
        uint64_t entry = be64toh(entries[i % ENTRIES]);
        if (entry & ~(ENTRY_OFFSET | ENTRY_COPIED))
            return cc_err_set(err, CC_PROTOCOL, "the overlay's L1 table is damaged");
        if (entry & ENTRY_OFFSET)
            rc = walk_l2(&walk, (int64_t)(entry & ENTRY_OFFSET), i * ENTRIES * CLUSTER, err);
    }
    if (rc == 0)
        flush(&walk);
    return rc;
}
