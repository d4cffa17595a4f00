#include "machine/tracker.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/utsname.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "host/files.h"
#include "host/util.h"
#include "machine/platform.h"
#include "machine/ram.h"
#include "machine/remap.h"

/* These declare the ioctl PAGEMAP_SCAN of /proc/PID/pagemap, which the headers of Debian 12 lack. */
struct region {
    uint64_t begin, end, categories;
};
struct scan_request {
    uint64_t size, flags, begin, end, walk_end, regions, region_count, pages_max;
    uint64_t inverted, required, any_of, returned; /* sets of categories */
};
#define SCAN_PAGES _IOWR('f', 16, struct scan_request)
#define SCAN_PROTECTS 1
enum { IS_TRACKED = 1, IS_WRITTEN = 2, IS_OF_FILE = 4, IS_PRESENT = 8 };
#define REGIONS_MAX 512 /* of one request */

/* Linux 6.7 and 6.8 have the ioctls, but keep a page's write-protect mark after the userfaultfd is closed. The page
 * then becomes writable with that mark, and the next save would take it as unchanged whatever the guest writes. */
static bool has_sound_kernel(void) {
    struct utsname system;
    return uname(&system) == 0 && strverscmp(system.release, "6.9") >= 0;
}

static bool is_wanted(void) {
    const char *setting = env_or("COCOON_QEMU_TRACK_WRITES", "true");
    bool is_on = cc_text_equal(setting, "true");
    /* A typing error must not fail a save. */
    if (!is_on && !cc_text_equal(setting, "false"))
        fprintf(stderr, "warning: COCOON_QEMU_TRACK_WRITES must be true or false, so writes are not tracked\n");
    return is_on;
}

struct tracker tracker_start(const json_t *vm, const char *directory) {
    struct tracker tracker = {.is_on = true, .directory = directory, .is_mapped = ram_is_mapped(vm), .ram = ram_of(vm)};
    remove_file(directory, TRACKER_MARK);
    /* While a guest runs a VM of its own, the processor writes that VM's APIC page without a page fault. */
    if (!is_wanted() || platform_may_nest(vm) || !has_sound_kernel() || !ram_can_rebase(vm))
        return (struct tracker){0};
    tracker.pagemap = ram_open_pagemap(tracker.ram.pid);
    tracker.connection = remap_track(directory, tracker.ram, &tracker.freed_address);
    if (tracker.pagemap < 0 || tracker.connection < 0)
        tracker_end(&tracker);
    return tracker;
}

void tracker_end(struct tracker *tracker) {
    if (tracker->is_on) {
        cc_fd_close(tracker->connection);
        cc_fd_close(tracker->pagemap);
    }
    tracker->is_on = false;
}

/* With finds_written, makes the draft forget the written pages. The same request protects them again, so no write is
 * missed in between. Otherwise, makes the draft forget every page except those that are present, tracked and unwritten.
 * Pages that are mapped from a base never match, since a write replaces them. Returns false after an error. */
static bool scan(const struct tracker *tracker, struct draft *draft, bool finds_written) {
    static struct region found[REGIONS_MAX];
    const uint64_t begin = (uint64_t)tracker->ram.address, end = begin + (uint64_t)tracker->ram.bytes;
    const uint64_t no_file = tracker->is_mapped ? IS_OF_FILE : 0;
    int64_t done = 0; /* the end of the last region, in the RAM */
    for (uint64_t at = begin; at < end;) {
        struct scan_request request = {.size = sizeof request,
                                       .flags = finds_written ? SCAN_PROTECTS : 0,
                                       .begin = at,
                                       .end = end,
                                       .regions = (uintptr_t)found,
                                       .region_count = REGIONS_MAX,
                                       .inverted = no_file | (finds_written ? 0 : IS_WRITTEN),
                                       .required = no_file | IS_TRACKED | IS_WRITTEN | IS_PRESENT,
                                       .returned = IS_PRESENT};
        int count = ioctl(tracker->pagemap, SCAN_PAGES, &request);
        if (count < 0 || request.walk_end <= at)
            return false;
        for (int i = 0; i < count; i++) {
            int64_t first = (int64_t)(found[i].begin - begin), last = (int64_t)(found[i].end - begin);
            draft_forget(draft, finds_written ? first : done, finds_written ? last : first);
            done = MAX(done, last);
        }
        at = request.walk_end;
    }
    if (!finds_written)
        draft_forget(draft, done, tracker->ram.bytes);
    return true;
}

void tracker_protect(struct tracker *tracker, struct draft *draft) {
    if (tracker->is_on && !scan(tracker, draft, true))
        tracker_end(tracker);
}

/* A page of the memory file that is freed and then read is zero, but the kernel still reports it as unwritten. */
static bool forget_freed(const struct tracker *tracker, struct draft *draft) {
    int64_t count = howmany(tracker->ram.bytes, REMAP_UNIT_BYTES);
    char *is_freed cc_cleanup(cc_free_p) = cc_xmalloc((size_t)count);
    if (!ram_read((struct ram){tracker->ram.pid, tracker->freed_address, count}, 0, is_freed, (size_t)count))
        return false;
    for (int64_t unit = 0; unit < count; unit++)
        if (is_freed[unit])
            draft_forget(draft, unit * REMAP_UNIT_BYTES, MIN((unit + 1) * REMAP_UNIT_BYTES, tracker->ram.bytes));
    return true;
}

/* The mark only informs, so a full disk does not fail the save here. */
static void mark_as_tracked(const char *directory) {
    char path[PATH_BYTES];
    path_of(path, "%s/" TRACKER_MARK, directory);
    cc_fd_close(open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
}

void tracker_finish(struct tracker *tracker, struct draft *draft) {
    if (!tracker->is_on || !scan(tracker, draft, false) || !forget_freed(tracker, draft))
        draft_forget(draft, 0, draft->bytes);
    else
        mark_as_tracked(tracker->directory);
    tracker_end(tracker);
}
