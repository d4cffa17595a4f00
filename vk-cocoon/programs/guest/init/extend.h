/* Extends the ext4 of a writable disk that has become larger. The next boot completes what a power cut interrupts. */
#ifndef CG_INIT_EXTEND_H
#define CG_INIT_EXTEND_H

/* Must precede the mount of the device at the directory `path`. A failure is left to that mount to report. */
void cg_replay_journal(const char *device, const char *path);
/* Follows that mount. A failure goes to the console and the kernel's log, and the file system stays usable. */
void cg_extend_file_system(const char *device, const char *path);

#endif
