/* A guest's RAM. It starts as a file in memory, so a full disk cannot fail a write to it. The library of remap/ can
 * replace that with private mappings of a snapshot's base: the guest is then *mapped*, and owns only the pages that it
 * has written. Only a guest with an overlay is ever mapped, so an older release, which cannot resume its snapshot,
 * cannot cold-boot it either. `directory` is the VM's and `files` a snapshot's. */
#ifndef CQ_MACHINE_RAM_H
#define CQ_MACHINE_RAM_H

#include <jansson.h>
#include <stdbool.h>

#include "machine/ram_scan.h"
#include "meta/qemu_layout.h"

/* In the directory of a mapped guest. */
#define RAM_BASE CC_QEMU_MEMORY_BASE
#define RAM_HASHES "memory.hashes"

/* The file for a new QEMU, which the caller closes: a copy of the snapshot's memory, or empty if files is NULL. */
int ram_create(const json_t *vm, const char *files);
/* Notes the file in the record of the VM's process, without saving it. */
void ram_record(json_t *vm, int memory);
/* Likewise where the started QEMU maps it, and whether it has loaded the library (-1: none). */
void ram_record_mappings(json_t *vm, int memory, int library);
/* Whether a guest may keep the snapshot's memory file as its base. It may if the host has its whole reserve, or if
 * another link keeps that file anyway. Otherwise the memory is copied, so that removing the snapshot frees its
 * space. */
bool ram_can_keep_base(const char *directory, const char *files);
/* Maps the snapshot's memory into a QEMU whose guest has not run, and verifies that a save will see its writes. Does
 * not save the record. False with errno: that QEMU must be ended. */
bool ram_map(json_t *vm, const char *directory, const char *files);
/* Whether the VM's QEMU has the library, and this host lets us read its pages. */
bool ram_can_rebase(const json_t *vm);
/* Maps a durable flat snapshot into the guest, whose memory has not changed since. lock: the relay's (relay_hold). A
 * failure is a warning, since every page keeps its content. */
void ram_rebase(json_t *vm, const char *directory, const char *files, int lock);
/* Drops the base of a VM without a process. */
void ram_release(const char *directory);

bool ram_is_mapped(const json_t *vm);
struct ram ram_of(const json_t *vm);
/* The file that QEMU was started with, read-only. */
int ram_open_file(const json_t *vm);

#endif
