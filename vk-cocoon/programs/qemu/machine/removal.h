/* Removes snapshots, and frees the space of those that were never completed. */
#ifndef CQ_MACHINE_REMOVAL_H
#define CQ_MACHINE_REMOVAL_H

/* Removes what a failed or killed save, import or removal has left. Releases this process's locks on the store. */
void remove_abandoned_snapshots(void);

#endif
