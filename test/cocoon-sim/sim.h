/* Called as `cocoon-macos` (a link of that name) it plays that CLI too: macos.c.
 *
 * cocoon-sim plays the `cocoon` CLI of a VM host (contract/06) for tests and the demo: state on disk, each VM a process
 * in its own network namespace whose memory is a counter that only grows (or, on demand, a real Linux under QEMU that
 * counts), real export archives, and faults on demand.
 *
 * It is a short-lived program: what cannot go on ends with die(). Environment:
 *   COCOON_ROOT_DIR       state (default /var/lib/cocoon); COCOON_RUN_DIR (default <root>/run)
 *   COCOON_SIM_BRIDGE     bridge for the guests (default cocoon0); made when missing
 *   COCOON_SIM_SUBNET     first three octets of the guests' addresses (default 10.88.0)
 *   COCOON_SIM_LEASES     lease file (default <root>/net/leases.json)
 *   COCOON_SIM_CPUS       cores of the host: no VM may have more vCPUs (default 256)
 *   COCOON_SIM_MEMORY_MIB guest memory (default 4)
 *   COCOON_SIM_TICK_MS    between two steps of a guest's counter (default 20)
 *   COCOON_SIM_GUEST      "qemu": Linux guests are real machines under emulation (qemu.c); else they are processes
 *                         "idle": they only sleep and have a lease but no network, so that a boot takes no time
 *   COCOON_SIM_QEMU_GUEST their kernel and initramfs: the folder that hack/qemu-guest prints
 *   COCOON_SIM_PROFILE    "older" or "newer" (default): the release of cocoon, see profile.c
 *   COCOON_SIM_FAULTS     fault file (default <root>/sim/faults), see faults.c */
#ifndef COCOON_SIM_H
#define COCOON_SIM_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/attributes.h"

/* Prints "Error: <text>" on stderr and ends with exit 1. */
CC_NORETURN void die(const char *format, ...) CC_PRINTF(1, 2);
const char *env_or(const char *name, const char *fallback);

/* --- paths and files: store.c ----------------------------------------------------------------------------------- */
const char *root_dir(void);
const char *run_dir(void);
/* Formats into static storage of the caller's size; dies when too long. */
#define PATH_BYTES 1024
void path_of(char path[PATH_BYTES], const char *format, ...) CC_PRINTF(2, 3);
void make_dirs(const char *path);
void remove_tree(const char *path);
/* The whole host is locked while metadata changes; not while a guest boots, a snapshot is copied or a stream runs. */
void store_lock(void);
void store_unlock(void);
/* 26 characters A-Z2-7; caller frees. */
char *new_id(void);
/* RFC 3339 with nanoseconds; caller frees. */
char *now_text(void);

/* kind: "vms", "snapshots", "images". All returned objects are new references. */
json_t *store_load(const char *kind, const char *id);              /* NULL when absent */
void store_save(const char *kind, const char *id, json_t *record); /* atomic */
void store_delete(const char *kind, const char *id);
json_t *store_list(const char *kind); /* array by created_at */
/* Exact id, else name, else a unique id prefix of 3 or more characters; NULL when there is none. Dies when ambiguous.
 */
json_t *store_resolve(const char *kind, const char *reference);

/* profile.c */
bool profile_is_older(void);
bool profile_lacks(const char *verb_or_flag);

/* --- faults.c --------------------------------------------------------------------------------------------------- */
/* Counts the call of a verb ("vm.clone"), appends it to the call log, and applies what the fault file says for it. */
void fault_enter(const char *verb, int argc, char **argv);
/* Whether the fault file has this action with this argument for the verb, whatever the call number. */
bool fault_is_set(const char *verb, const char *action, const char *argument);
/* The half-way point of a verb that changes something: `die` faults end the process here by SIGKILL. */
void fault_middle(void);
/* The end: `lie` faults fail here although all was done. */
void fault_leave(void);

/* --- guest.c, network.c ------------------------------------------------------------------------------------------ */
/* Starts the guest process of a VM and its network; returns its pid. vm gets its address lease. Dies on failure. */
pid_t guest_start(json_t *vm);
/* True when the recorded process is alive (pid and start time match). */
bool guest_is_alive(const json_t *vm);
void guest_kill(const json_t *vm);
void guest_pause(const json_t *vm, bool pause);
/* Of a guest that is a process. */
bool guest_is_paused(const json_t *vm);
bool guest_is_idle_wanted(void);
void guest_dir(char path[PATH_BYTES], const json_t *vm);
/* Word 0: the counter. Word 1: drawn at boot. */
uint64_t guest_memory_word(const json_t *vm, size_t index);
/* Entry of the guest process: `cocoon-sim guest <directory>`. */
int guest_main(const char *directory);
/* A Windows guest has a SAC on its console: `i` lists its networks, `i N IP MASK GATEWAY` sets one (contract/06 7).
 * They are lines "<number> <ip>" of the file sac.nets in its folder. */
void console_make_nets(const json_t *vm);
/* Writes config.json, the devices as a snapshot records them. */
void guest_write_devices(const json_t *vm);
/* Wires the first NIC to a running guest that had none. */
void guest_plug_nic(const json_t *vm);
/* Fresh memory and disk for a VM that boots, counter at `counter`. */
void guest_make_files(const json_t *vm, uint64_t counter);

/* console.c: serves the console on threads of its own, for as long as the process lives. */
void console_start(const char *directory, const volatile uint64_t *counter);
/* Before a guest process starts: removes its earlier console and chooses between PTY and socket. */
void console_prepare(const json_t *vm);
/* Where the console of a running VM is; false when it has none. */
bool console_path(char path[PATH_BYTES], const json_t *vm);

/* Files in a VM's folder. */
#define PTY_FILE "console.pty"
#define API_SOCKET "api.sock"
/* hypervisor_api.c: serves API_SOCKET on a thread. The descriptor of the folder must stay open. */
void hypervisor_api_start(int folder);

#define NICS_MAX 8
void network_attach(const json_t *vm, pid_t pid);
/* Replaces the address of eth0 in the network namespace of pid (0: this process's). */
bool network_set_address(pid_t pid, const char *ip);
/* The address may have been another guest's a moment ago. A real guest announces itself; here the host forgets, or it
 * would look for the old MAC until its entry expires (45 s). NULL is allowed. */
void network_forget_neighbour(const char *ip);
/* At once: a namespace whose last process died is torn down by the kernel some time later and answers until then. */
void network_detach(const json_t *vm);
/* The tap of a NIC, made by this call; it is there for as long as somebody holds the descriptor (close-on-exec). */
int network_tap_open(const json_t *nic);
/* Puts it on the bridge, made when missing; the host forgets who had the address before. */
void network_tap_join(const json_t *nic, const char *ip);
/* Caller frees. */
char *network_gateway(void);
/* Address of the MAC: an existing lease or a new one. Caller frees. */
char *lease_grant(const char *mac);
bool lease_release(const char *mac);
/* `cocoon-sim net-daemon SOCKET`: the control socket of cocoon-net (contract/06 9.2). */
int network_daemon_main(const char *socket_path);
/* NICs of a static network have their address in a `network` object, the others use DHCP. */
json_t *nics_new(int count, const char *vm_id, const char *network);
void nics_resize(json_t *nics, size_t count, const char *vm_id, const char *network);

/* --- conflist.c, guest_address.c --------------------------------------------------------------------------------- */
/* The name of a network of the host, of the first one when name is empty; dies when there is no such network. */
const char *conflist_resolve(const char *name);
bool conflist_is_static(const char *name);
/* The address with which the guest comes up, NULL for none; grants the lease of its first NIC. Caller frees. */
char *guest_address(const json_t *vm);
/* Writes it on the disk in the VM's directory. */
void guest_address_store(const char *directory, const char *address);
/* Does what the post-clone script does to the network of a running guest; returns its exit status. */
int guest_address_set_up(const json_t *vm, const char *script);
/* The same for the arguments of vk-cocoon's setup.sh. */
int guest_address_configure(const json_t *vm, int count, char **words);

/* --- guest_sender.c ----------------------------------------------------------------------------------------------- */
/* The guest command `send ADDRESS:PORT` or `send off`; returns its exit status. */
int guest_sender_set(const json_t *vm, const char *destination);
/* A guest that boots takes its destination from the file <root>/sim/send, if there is one. */
void guest_sender_boot(const json_t *vm);
/* In the guest process: sends one datagram. False when it has no destination. */
bool guest_sender_send(const volatile uint64_t *memory);

/* --- guest_env.c -------------------------------------------------------------------------------------------------- */
#define NOT_AN_ENV_COMMAND (-1)
/* Runs a command that writes, removes or reads the guest's file of variables, and returns its exit status. For any
 * other it returns NOT_AN_ENV_COMMAND, with the words advanced past the wrapper of an exec session. */
int guest_env_command(const json_t *vm, int *count, char ***words, bool has_stdin);
/* The file of a guest that is a process; NULL when it has none. Caller frees. */
char *guest_env_load(const json_t *vm);

/* --- guest_shell.c ------------------------------------------------------------------------------------------------ */
/* Runs a program of the host in a guest that is a process, and returns its exit status. */
int guest_shell_run(const json_t *vm, int count, char **words, bool has_stdin);
/* Adds the guest's files to the snapshot in the directory. */
void guest_shell_save(const json_t *vm, const char *directory);
/* Before the guest starts: its files become those of its snapshot, or none. */
void guest_shell_restore(const json_t *vm);
/* Makes the result of guest_env_load its /run/cocoon/env. */
void guest_shell_copy_env(const json_t *vm);

/* --- qemu.c: a guest that is a real machine ----------------------------------------------------------------------- */
bool qemu_is_wanted(const json_t *vm);
/* Whether the recorded guest is one. */
bool qemu_is(const json_t *vm);
/* Boots, or goes on from memory-ranges and device-state in the VM's folder, and returns its pid. Dies on failure. */
pid_t qemu_start(const json_t *vm);
/* Stops the guest and writes device-state beside its RAM; dies, and the guest goes on, when that fails. */
void qemu_capture(const json_t *vm);
/* The guest runs again, and its device-state, a past one now, is removed. */
void qemu_go_on(const json_t *vm);
/* Of a guest that does not run: its next start is a boot. */
void qemu_forget_memory(const json_t *vm);
bool qemu_set_address(const json_t *vm, const char *ip);
#define QEMU_RESPONSE_BYTES 4096
/* One request to the agent; returns its exit status, and dies without a response. */
int qemu_request(const json_t *vm, const char *command, char text[QEMU_RESPONSE_BYTES]);
/* Runs one line in the guest, prints what it says and returns its exit status. */
int qemu_command(const json_t *vm, int count, char **words);
/* The same for a program of the guest's busybox, with any bytes in its words, input and output. */
int qemu_program(const json_t *vm, int count, char **words, bool has_stdin);

/* --- archive.c --------------------------------------------------------------------------------------------------- */
/* Writes snapshot.json (envelope) and the files of directory as a tar on out (contract/05 chapter 5). */
void archive_export(FILE *out, const json_t *config, const char *directory);
/* Reads a plain or gzip tar; files into directory; returns the envelope's config (new reference). Dies on bad input. */
json_t *archive_import(int in, const char *directory);
/* Copies every file of one directory into another, holes kept. */
void copy_files(const char *from, const char *to);

/* --- vm_record.c ------------------------------------------------------------------------------------------------- */
const char *vm_name(const json_t *vm);
/* Commands print different parts of one record. */
enum view { VIEW_INSPECT, VIEW_LIST, VIEW_CLONE };
/* New reference to what the outside sees: no private field; a running record whose process is dead is stale. */
json_t *vm_shown(const json_t *vm, enum view view);
/* Prints it when output is "json". */
void vm_print(const json_t *vm, enum view view, const char *output);
/* New reference; dies with prefix before its message when there is no such VM. */
json_t *vm_resolve(const char *prefix, const char *reference);
/* The operation lock of a VM, held until the process ends. Every verb that changes a VM holds it. False when another
 * process has it and waits is false. */
bool vm_lock(const char *id, bool waits);
/* Waits for the lock, and gives the record as it is then. */
json_t *vm_resolve_locked(const char *prefix, const char *reference);
/* Reserves the name with a locked `creating` record; from here on a killed create leaves it behind. */
json_t *vm_reserve(const char *name);
void vm_save(json_t *vm, const char *state);
/* Starts the guest from the files in its directory and records it as running since now. */
void vm_boot(json_t *vm);
void vm_mark_stopped(json_t *vm);
/* Removes directory and record. */
void vm_forget(const json_t *vm);

/* --- snapshot.c -------------------------------------------------------------------------------------------------- */
void snapshot_dir(char path[PATH_BYTES], const json_t *snapshot);
/* New reference; dies with verb before its message when the snapshot is absent or pending. */
json_t *snapshot_finished(const char *verb, const char *reference);
/* Pauses the guest of a locked VM, stores a snapshot and returns with the guest still paused. A taken name fails before
 * the pause; a later failure resumes the guest. */
void snapshot_capture(json_t *vm, const char *verb, const char *name, const char *description);
/* Copies the settings that a clone takes from its snapshot, except those that it has already. */
void settings_inherit(json_t *to, const json_t *from);

/* --- verbs -------------------------------------------------------------------------------------------------------- */
struct arguments {
    int count; /* words that are left */
    char **words;
};
/* Takes "--name value" or "--name=value" out of the arguments; NULL when absent. */
const char *take_option(struct arguments *arguments, const char *name);
bool take_flag(struct arguments *arguments, const char *name);
int64_t take_number(struct arguments *arguments, const char *flag, int64_t min, int64_t max, int64_t fallback);
const char *take_restore_mode(struct arguments *arguments);
/* pattern: an extended regular expression. */
bool matches(const char *pattern, const char *text);
/* Exactly count words must be left, none of them an option. */
void expect_words(const struct arguments *arguments, int count, const char *usage);

/* The words after `cocoon`. Refuses unknown verbs and flags; a verb sees every flag under its long name. */
int commands_main(int argc, char **argv);
typedef int verb_fn(struct arguments *arguments);
verb_fn vm_run, vm_clone, vm_start, vm_stop, vm_hibernate, vm_restore, vm_remove, vm_net, vm_exec, vm_inspect, vm_list,
    vm_logs, vm_status, vm_reclaim;
verb_fn snapshot_save, snapshot_inspect, snapshot_list, snapshot_remove, snapshot_export, snapshot_import;
verb_fn image_inspect, image_pull, image_import;
/* The words after `cocoon-macos`: "vm run ...", contract/06 chapter 10. */
int macos_main(int argc, char **argv);
/* Presence and pull of the images of one CLI: "images", "macos-images". */
int image_inspect_in(const char *kind, struct arguments *arguments);
int image_pull_in(const char *kind, struct arguments *arguments);
/* A snapshot does not contain its base image: dies unless the host has it, or pulls is set and it can be pulled. */
void image_expect_base(const json_t *snapshot, bool pulls);

/* Prints indented JSON and a line end. */
void print_json(const json_t *value);

#endif
