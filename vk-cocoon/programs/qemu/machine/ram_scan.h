/* Finds out from the kernel where each page of a stopped guest's RAM comes from. Nothing here is reset by a save, and
 * nothing depends on what QEMU or the library reports, so the result is right after any interrupted remapping. */
#ifndef CQ_MACHINE_RAM_SCAN_H
#define CQ_MACHINE_RAM_SCAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define PAGE_BYTES 4096

/* A range of another process's memory. */
struct ram {
    pid_t pid;
    int64_t address, bytes;
};

enum page_state {
    PAGE_OF_BASE,
    PAGE_ZERO,
    PAGE_CHANGED, /* must be read; it may still equal the base, or be zero */
    PAGE_NEW,     /* likewise, in anonymous memory */
};

static inline bool page_is_written(uint8_t state) {
    return state == PAGE_CHANGED || state == PAGE_NEW;
}

/* Where the process maps the start of the file; 0 if it does not. bytes: the size of that mapping, or 0 for any. */
int64_t ram_find_mapping(pid_t pid, int file, int64_t bytes);
/* Whether the process maps any part of the file. True if unknown. */
bool ram_may_map(pid_t pid, int file);
/* An enum page_state for each page; the caller frees them. memory: the file that was the RAM at first. NULL with errno
 * if the kernel does not tell, or a part of the range is unmapped. */
uint8_t *ram_scan(struct ram ram, int base, int memory);
/* Opens the process's pagemap, which the caller closes. Returns -1 with errno. */
int ram_open_pagemap(pid_t pid);
/* Whether the kernel reports the first page as present. */
bool ram_is_reported(struct ram ram);
/* False with errno. */
bool ram_read(struct ram ram, int64_t offset, void *into, size_t count);
bool ram_write(struct ram ram, int64_t offset, void *bytes, size_t count);

#endif
