/* Chooses whether a save stores the memory and the disk flat or layered. `files` is the snapshot's directory. */
#ifndef CQ_MACHINE_PLAN_H
#define CQ_MACHINE_PLAN_H

#include <jansson.h>
#include <stdbool.h>

#include "machine/changes.h"
#include "machine/ram_changes.h"

/* The memory or the disk, and how it is saved. */
struct part {
    const char *name, *hashes;
    int own;                /* the file that the guest writes: a flat one, or its overlay. -1 for mapped memory */
    bool links_own;         /* the guest ends, so the snapshot can have that very file */
    struct changes changes; /* without a walk if the guest has no base */
    struct tally tally;
    bool is_layered;
    bool is_written; /* a draft has become its flat file */
    int64_t bytes;   /* that saving it takes */
};

/* Whether the changes have outgrown their base. */
bool plan_is_base_due(struct tally tally);
/* A new base serves only guests that will run on the snapshot's files. */
bool plan_has_use_for_base(const json_t *vm);
/* The changes of a mapped guest's memory, as exactly as the choice needs them. */
struct changes plan_scan_memory(const json_t *vm, struct ram_changes *ram, const char *files);
/* Sets the tally, the form and the bytes of both parts. After it has chosen a new base, no other save of the host does
 * until this process ends. */
void plan_forms(const json_t *vm, struct part *memory, struct part *disk, const char *files);
/* Likewise, and dies unless the host has the space for them. */
void plan_save(const json_t *vm, struct part *memory, struct part *disk, const char *files, bool hibernates);

#endif
