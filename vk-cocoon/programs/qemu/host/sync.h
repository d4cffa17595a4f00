/* Durability. */
#ifndef CQ_HOST_SYNC_H
#define CQ_HOST_SYNC_H

/* fsync(2) of a file or a directory. */
void sync_path(const char *path);

#endif
