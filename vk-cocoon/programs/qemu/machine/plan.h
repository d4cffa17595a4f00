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
    bool is_written; /* a draft has already written this part's flat file */
    int64_t bytes;   /* that saving it takes */
};

/* Whether the changes have outgrown their base. */
bool plan_is_base_due(struct tally tally);
/* Whether any guest will run on the snapshot's files. Only such guests gain from a new base. */
bool plan_has_use_for_base(const json_t *vm);
/* Scans a mapped guest's memory for changes. It stops comparing pages with the base once a new base is certain. */
struct changes plan_scan_memory(const json_t *vm, struct ram_changes *ram, const char *files);
/* Sets tally, is_layered and bytes of both parts. Once it has chosen a new base, no other save on the host chooses one
 * until this process ends. */
void plan_forms(const json_t *vm, struct part *memory, struct part *disk, const char *files);
/* Like plan_forms, but dies unless the host has the space for both parts. */
void plan_save(const json_t *vm, struct part *memory, struct part *disk, const char *files, bool hibernates);

#endif
