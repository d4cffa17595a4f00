/* The memory or the disk in a snapshot's directory, flat or layered (oci/layered_file.h), and the hard links by which a
 * guest keeps its base. Nothing writes to a base, except that machine/compact.h frees what its last guest does not use.
 */
#ifndef CQ_MACHINE_SAVED_FILE_H
#define CQ_MACHINE_SAVED_FILE_H

#include <stdbool.h>

#include "machine/changes.h"
#include "oci/layered_file.h"

/* Dies if the file is missing or damaged. The caller calls cc_layered_close. */
struct cc_layered_file saved_open(const char *files, const char *name);
/* Borrows the file. */
struct changes saved_changes(struct cc_layered_file *file, const char *name);
/* Makes root the only user who can open it: a hibernated disk still belongs to a jail's user id, which is reused. */
void saved_protect_base(int base);
/* Links the hashes of the snapshot's file into a VM's directory, or creates them empty. They only save time, so
 * failures are ignored. */
void saved_take_hashes(const char *files, const char *name, const char *directory, const char *hashes);
/* Creates the empty hashes of a flat file. */
void saved_add_hashes(const char *files, const char *name);
/* Links a VM's base and hashes into a snapshot, as those of `name`. False with errno, and nothing done, if the base
 * cannot be linked. */
bool saved_link_base(int base, const char *directory, const char *hashes, const char *files, const char *name);

#endif
