/* Removes snapshots, and frees the space of those that were never completed. */
#ifndef CQ_MACHINE_REMOVAL_H
#define CQ_MACHINE_REMOVAL_H

/* Removes what a failed or killed save, import or removal has left. Releases this process's locks on the store. */
void remove_abandoned_snapshots(void);
/* Removes each complete snapshot that shares the disk in this directory, whose VM is locked and has the guest's state
 * in its process. If there is one, it waits for its readers and releases this process's locks on the store. */
void remove_snapshots_sharing(const char *directory);

#endif
