/* Called as `cocoon-macos` (a link of that name) it plays that CLI too: macos.c.
 *
 * cocoon-sim plays the `cocoon` CLI of a VM host for tests and the demo: state on disk, each VM a process
 * in its own network namespace whose memory is a counter that only grows, real export archives, and faults on demand.
 *
 * Its store, archives and most verbs are those of cocoon-qemu. Environment:
 *   COCOON_ROOT_DIR       state (default /var/lib/cocoon); COCOON_RUN_DIR (default <root>/run)
 *   COCOON_SIM_BRIDGE     bridge for the guests (default cocoon0); made when missing
 *   COCOON_SIM_SUBNET     first three octets of the guests' addresses (default 10.88.0)
 *   COCOON_SIM_LEASES     lease file (default <root>/net/leases.json)
 *   COCOON_SIM_CPUS       cores of the host: no VM may have more vCPUs (default 256)
 *   COCOON_SIM_MEMORY_MIB guest memory (default 4)
 *   COCOON_SIM_TICK_MS    between two steps of a guest's counter (default 20)
 *   COCOON_SIM_GUEST      "idle": guests only sleep and have a lease but no network, so that a boot takes no time
 *   COCOON_SIM_PROFILE    "older" or "newer" (default): the release of cocoon, see profile.c
 *   COCOON_SIM_FAULTS     fault file (default <root>/sim/faults), see faults.c */
#ifndef COCOON_SIM_H
#define COCOON_SIM_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/commands.h"
#include "cli/conflists.h"
#include "cli/image.h"
#include "cli/snapshot.h"
#include "cli/vm.h"
#include "cli/vm_config.h"
#include "cli/vm_hibernate.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/process.h"
#include "host/sockets.h"
#include "host/sync.h"
#include "host/tap.h"
#include "host/util.h"
#include "store/archive.h"
#include "store/store.h"

/* profile.c */
bool profile_is(const char *name);
const char *profile_hypervisor(void); /* of new guests, without --fc */
/* Prints the result of a command that only cocoon-qemu has, in that profile. False for any other command. */
bool profile_answers(int argc, char **argv);
bool profile_is_older(void);
bool profile_lacks(const char *verb_or_flag);

/* --- faults.c --------------------------------------------------------------------------------------------------- */
/* Counts the call of a verb ("vm.clone"), appends it to the call log, and applies what the fault file says for it. */
void fault_enter(const char *verb, int argc, char **argv);
/* Whether the fault file has this action with this argument for the verb, whatever the call number. */
bool fault_is_set(const char *verb, const char *action, const char *argument);
/* Whether this call is of that verb. */
bool fault_verb_is(const char *verb);
/* The half-way point of a verb that changes something: `die` faults end the process here by SIGKILL. */
void fault_middle(void);
/* The end: `lie` faults fail here although all was done. */
void fault_leave(void);

/* --- guest.c, network.c ------------------------------------------------------------------------------------------ */
/* Starts the guest process of a VM and its network; returns its pid. vm gets its address lease. Dies on failure. */
pid_t guest_start(json_t *vm);
void guest_pause(const json_t *vm);
/* Of a guest that is a process. */
bool guest_is_paused(const json_t *vm);
bool guest_is_idle_wanted(void);
/* Word 0: the counter. Word 1: drawn at boot. */
uint64_t guest_memory_word(const json_t *vm, size_t index);
/* Entry of the guest process: `cocoon-sim guest <directory>`. */
int guest_main(const char *directory);
/* A Windows guest has a SAC on its console: `i` lists its networks, `i N IP MASK GATEWAY` sets one.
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
/* Address of the MAC: an existing lease or a new one. Caller frees. */
char *lease_grant(const char *mac);
bool lease_release(const char *mac);
/* `cocoon-sim net-daemon SOCKET`: the control socket of cocoon-net. */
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
/* Returns 0 in the command's process. The caller's becomes its agent, and exits with its code. cli: a pidfd. */
pid_t strict_agent_fork(int cli);
/* Adds the guest's files to the snapshot in the directory. */
void guest_shell_save(const json_t *vm, const char *directory);
/* Before the guest starts: its files become those of its snapshot, or none. */
void guest_shell_restore(const json_t *vm);
/* Makes the result of guest_env_load its /run/cocoon/env. */
void guest_shell_copy_env(const json_t *vm);

/* --- backend.c and the verbs -------------------------------------------------------------------------------------- */
/* Copies every file of one directory into another, holes kept. */
void copy_files(const char *from, const char *to);
/* Starts the guest from the files in its directory and records it as running since now. */
void vm_boot(json_t *vm);
const char *take_restore_mode(struct arguments *arguments);
verb_fn vm_run, vm_clone, vm_stop, vm_net, image_pull, image_import;
/* The words after `cocoon-macos`: "vm run ...". */
int macos_main(int argc, char **argv);
/* Pulls an image of one CLI: "images", "macos-images". */
int image_pull_in(const char *kind, struct arguments *arguments);
/* A snapshot does not contain its base image: dies unless the host has it, or pulls is set and it can be pulled. */
void image_expect_base(const json_t *snapshot, bool pulls);

#endif
