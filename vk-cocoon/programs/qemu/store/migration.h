/* Releases 0.6.0 and 0.7.0 stored the record of a layered snapshot as ID.layered, to hide it from earlier ones. */
#ifndef CQ_STORE_MIGRATION_H
#define CQ_STORE_MIGRATION_H

/* Renames those records to ID.json. Call it before any snapshot's record is read, without the store's lock. Each step
 * is atomic, and the next call continues an interrupted migration. Dies on an error. */
void store_migrate(void);

#endif
