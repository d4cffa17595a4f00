/* What is known about a pod's command and readinessProbe. Each result names its subject, a hash of all that it depends
 * on, so it stops counting the moment that the VM, the annotation or the variables change. No function yields. */
#ifndef VK_PROVIDER_STATE_PROGRAM_H
#define VK_PROVIDER_STATE_PROGRAM_H

#include "meta/env_report.h"
#include "provider/state/entry.h"

/* The guest is ready and is to stay so. */
bool vk_program_may_run(const struct vk_entry *entry);
/* In the arena. The reason is Delivered also for a pod without variables, and Pending for an earlier run's report. */
struct cc_env_report vk_program_variables(const struct vk_entry *entry, struct cc_arena *arena);
/* The pod's pool starts the command at the claim, and none has been applied yet. */
bool vk_program_awaits_claim(const struct vk_entry *entry);
/* The guest may still run the command of its pool's boot snapshot, with outdated variables. Never true of a claimed
 * pod, so a restart that a new process of the agent repeats takes nothing from a user. */
bool vk_program_awaits_restart(const struct vk_entry *entry);

/* 0 without a command or a VM. */
uint64_t vk_command_subject(const struct vk_entry *entry);
/* 0 also while the command does not run, or awaits a claim. */
uint64_t vk_readiness_probe_subject(const struct vk_entry *entry);

struct vk_program_verdict {
    bool blocks_ready;
    const char *reason, *message; /* NULL for a pod without a program; borrowed until the next yield */
};
struct vk_program_verdict vk_program_judge(const struct vk_entry *entry);
/* After the VM of an earlier process was bound: a Ready pod stays so until a check says otherwise. */
void vk_program_inherit(struct vk_entry *entry);
/* For a VM that has stopped: the pod is not Ready until its command and probe have been checked again. */
void vk_program_forget(struct vk_entry *entry);

#endif
