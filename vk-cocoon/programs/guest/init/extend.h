/* Extends the ext4 file system of a writable disk that has grown. If a power cut interrupts that, the next boot
 * completes it. */
#ifndef CG_INIT_EXTEND_H
#define CG_INIT_EXTEND_H

/* Replays the device's journal. Call it before the device is mounted at the directory `path`. A failure is ignored,
 * since that mount reports it. */
void cg_replay_journal(const char *device, const char *path);
/* Call this after that mount. A failure goes to the console and the kernel's log, and the file system stays usable. */
void cg_extend_file_system(const char *device, const char *path);

#endif
