/* Goal: vk_next_action is right for every combination of state, goal and event, and architecture.md shows it. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "provider/state/machine.h"
#include "support/runner.h"

struct input {
    struct vk_state state;
    struct vk_desired desired;
    enum vk_pod_event event;
};

#define INPUT_COUNT                                                                                                    \
    (VK_VM_STATE_COUNT * VK_PHASE_COUNT * VK_SETUP_COUNT * VK_STEP_COUNT * VK_DELETION_COUNT * VK_GOAL_COUNT *         \
     VK_CONTROL_COUNT * VK_ON_COUNT)

static int digit(int *number, int base) {
    int result = *number % base;

    *number /= base;
    return result;
}

static struct input input_at(int number) {
    struct input in;

    in.state.vm = digit(&number, VK_VM_STATE_COUNT);
    in.state.phase = digit(&number, VK_PHASE_COUNT);
    in.state.setup = digit(&number, VK_SETUP_COUNT);
    in.state.step = digit(&number, VK_STEP_COUNT);
    in.state.deletion = digit(&number, VK_DELETION_COUNT);
    in.desired.goal = digit(&number, VK_GOAL_COUNT);
    in.desired.control = digit(&number, VK_CONTROL_COUNT);
    in.event = digit(&number, VK_ON_COUNT);
    return in;
}

/* Sets of values; a column that a row leaves out matches all. */
#define ON(name) (1U << VK_ON_##name)
#define VM(name) (1U << VK_VM_##name)
#define PHASE(name) (1U << VK_PHASE_##name)
#define SETUP(name) (1U << VK_SETUP_##name)
#define GOAL(name) (1U << VK_GOAL_##name)
#define CONTROL(name) (1U << VK_CONTROL_##name)
#define NO_STEP (1U << VK_STEP_NONE)
#define DELETING (~(1U << VK_DELETION_NONE))
#define RECONCILE (ON(RESTART) | ON(UPDATE) | ON(RETRY))
#define CHECK (ON(VM_EXIT) | ON(VM_SILENT) | ON(RECHECK))
#define FAILED (PHASE(FAILED_OPERATION) | PHASE(FAILED_VM) | PHASE(FAILED_SETUP))
#define STUCK .step = NO_STEP, .phase = ~(PHASE(READY) | PHASE(FAILED_VM))

/* The first row that matches decides. */
static const struct row {
    enum vk_action action;
    unsigned on, vm, phase, setup, step, deletion, goal, control;
} rows[] = {
    {VK_ACTION_ADOPT, .on = ON(ADOPT)},
    {VK_ACTION_CREATE, .on = ON(CREATE)},
    {VK_ACTION_DELETE, .on = ON(DELETE)},
    {VK_ACTION_SAVE_FOR_SHUTDOWN, .on = ON(SHUTDOWN)},
    {VK_ACTION_ECHO, .on = ON(ECHO)},

    {VK_ACTION_ECHO, .on = RECONCILE, .deletion = DELETING},
    {VK_ACTION_ECHO, .on = RECONCILE, .goal = GOAL(TERMINATE)},
    {VK_ACTION_ECHO, .on = RECONCILE, .control = CONTROL(NONE)},

    {VK_ACTION_ECHO, .on = ON(RESTART), .control = CONTROL(RUN_ONLY), .goal = GOAL(HIBERNATE), .phase = FAILED},
    {VK_ACTION_REFUSE_HIBERNATE, .on = RECONCILE, .control = CONTROL(RUN_ONLY), .goal = GOAL(HIBERNATE)},
    {VK_ACTION_RECOVER, .on = RECONCILE, .control = CONTROL(RUN_ONLY), .vm = ~VM(NONE), STUCK},
    {VK_ACTION_ECHO, .on = RECONCILE, .control = CONTROL(RUN_ONLY)},

    {VK_ACTION_FINISH_HIBERNATE, .on = RECONCILE, .vm = VM(REMOVING)},
    {VK_ACTION_ECHO, .on = RECONCILE, .goal = GOAL(HIBERNATE), .vm = VM(NONE), .phase = PHASE(HIBERNATED)},
    {VK_ACTION_FIND_SNAPSHOT, .on = RECONCILE, .goal = GOAL(HIBERNATE), .vm = VM(NONE)},
    {VK_ACTION_RESUME_HIBERNATE, .on = ON(RESTART), .goal = GOAL(HIBERNATE)},
    {VK_ACTION_HIBERNATE, .on = ON(UPDATE), .goal = GOAL(HIBERNATE), .vm = VM(UP)},
    {VK_ACTION_RETRY_HIBERNATE, .on = RECONCILE, .goal = GOAL(HIBERNATE)},

    {VK_ACTION_WAKE, .on = RECONCILE, .vm = VM(NONE)},
    {VK_ACTION_UNDO_HIBERNATE, .on = RECONCILE, .vm = VM(SAVED)},
    {VK_ACTION_RESUME_SETUP, .on = ON(RESTART), .phase = ~PHASE(READY)},
    {VK_ACTION_RESUME_SETUP, .on = ON(RESTART), .setup = SETUP(PENDING) | SETUP(FAILED)},
    {VK_ACTION_RECOVER, .on = RECONCILE, STUCK},
    {VK_ACTION_ECHO, .on = RECONCILE},

    {VK_ACTION_NONE, .vm = ~VM(UP)},
    {VK_ACTION_NONE, .deletion = DELETING},
    {VK_ACTION_SET_UP, .on = ON(STEP), .step = ~NO_STEP, .goal = GOAL(RUN)},
    {VK_ACTION_REPAIR, .on = ON(VM_SILENT) | ON(RECHECK), .control = CONTROL(RUN_ONLY)},
    {VK_ACTION_CHECK_VM, .on = CHECK, .control = CONTROL(FULL), .goal = ~GOAL(HIBERNATE)},
    {VK_ACTION_DELIVER_ENVIRONMENT, .on = ON(ENVIRONMENT), .phase = PHASE(READY), .goal = GOAL(RUN),
     .control = CONTROL(FULL)},
    {VK_ACTION_CHECK_COMMAND, .on = ON(COMMAND), .phase = PHASE(READY), .goal = GOAL(RUN), .control = ~CONTROL(NONE)},
    {VK_ACTION_NONE, .on = ON(ENVIRONMENT) | ON(COMMAND)},
    {VK_ACTION_CAPTURE, .on = ON(CAPTURE), .phase = PHASE(READY), .goal = GOAL(RUN), .control = CONTROL(FULL)},
    {VK_ACTION_COPY, .on = ON(COPY), .phase = PHASE(READY), .goal = GOAL(RUN), .control = CONTROL(FULL)},
    {VK_ACTION_NONE, .on = CHECK | ON(STEP) | ON(CAPTURE) | ON(COPY)},
};

static bool has(unsigned set, unsigned value) {
    return set == 0 || (set & 1U << value);
}

static bool matches(const struct row *row, const struct input *in) {
    return has(row->on, in->event) && has(row->vm, in->state.vm) && has(row->phase, in->state.phase) &&
           has(row->setup, in->state.setup) && has(row->step, in->state.step) &&
           has(row->deletion, in->state.deletion) && has(row->goal, in->desired.goal) &&
           has(row->control, in->desired.control);
}

START_TEST(machine__every_input_follows_the_table) {
    bool is_used[CC_ARRAY_LENGTH(rows)] = {false};

    for (int number = 0; number < INPUT_COUNT; number++) {
        struct input in = input_at(number);
        enum vk_action action = vk_next_action(&in.state, in.desired, in.event);
        size_t i = 0;

        while (i < CC_ARRAY_LENGTH(rows) && !matches(&rows[i], &in))
            i++;
        /* Not ck_assert, which writes to a pipe each time that it holds. */
        if (i == CC_ARRAY_LENGTH(rows) || rows[i].action != action)
            ck_abort_msg("input %d: action %d, not that of row %zu", number, action, i);
        else
            is_used[i] = true;
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++)
        ck_assert_msg(is_used[i], "row %zu is never reached", i);
}
END_TEST

/* The operator deletes a snapshot on `ready` and a pod on `hibernated`. */
START_TEST(machine__ready_and_hibernated_follow_only_from_their_operation) {
    for (int before = VK_PHASE_NONE + 1; before < VK_PHASE_COUNT; before++) {
        for (int vm = 0; vm < VK_VM_STATE_COUNT; vm++) {
            struct vk_state from = {.vm = vm, .phase = before};

            ck_assert(vk_transition_is_legal(&from, &(struct vk_state){.vm = vm, .phase = VK_PHASE_READY}) ==
                      (before == VK_PHASE_READY || (before == VK_PHASE_CREATING && vm == VK_VM_UP)));
            ck_assert(vk_transition_is_legal(&from, &(struct vk_state){.vm = vm, .phase = VK_PHASE_HIBERNATED}) ==
                      (before == VK_PHASE_HIBERNATED || (before == VK_PHASE_HIBERNATING && vm == VK_VM_NONE)));
        }
    }
}
END_TEST

static const char *const vm_names[VK_VM_STATE_COUNT] = {"None", "Up", "Saved", "Removing"};
/* Without the actions that apply in every state. */
static const char *const action_names[VK_ACTION_COUNT] = {
    [VK_ACTION_HIBERNATE] = "hibernate",
    [VK_ACTION_RETRY_HIBERNATE] = "retry-hibernate",
    [VK_ACTION_RESUME_HIBERNATE] = "resume-hibernate",
    [VK_ACTION_FINISH_HIBERNATE] = "finish-hibernate",
    [VK_ACTION_FIND_SNAPSHOT] = "find-snapshot",
    [VK_ACTION_UNDO_HIBERNATE] = "undo-hibernate",
    [VK_ACTION_WAKE] = "wake",
    [VK_ACTION_RECOVER] = "recover",
    [VK_ACTION_RESUME_SETUP] = "resume-setup",
    [VK_ACTION_SET_UP] = "set-up",
    [VK_ACTION_CHECK_VM] = "check-vm",
    [VK_ACTION_CAPTURE] = "capture",
    [VK_ACTION_COPY] = "copy",
    [VK_ACTION_DELIVER_ENVIRONMENT] = "deliver-environment",
    [VK_ACTION_CHECK_COMMAND] = "check-command",
};

static int index_of(const char *const *names, int count, const char *name) {
    for (int i = 0; name && i < count; i++) {
        if (names[i] && strcmp(names[i], name) == 0)
            return i;
    }
    ck_abort_msg("the diagram has the unknown name %s", cc_text_or(name, "(none)"));
    return 0;
}

struct diagram {
    bool edges[VK_VM_STATE_COUNT][VK_VM_STATE_COUNT];
    unsigned actions[VK_VM_STATE_COUNT];
};

/* Lines of the form `Up --> Saved: hibernate, check-vm`. An action in parentheses began in another state. */
static void read_diagram(struct diagram *ret) {
    FILE *file = fopen("docs/internals/architecture.md", "re");
    char line[400], *rest = NULL;

    ck_assert_ptr_nonnull(file);
    for (bool is_inside = false; fgets(line, sizeof line, file);) {
        is_inside = is_inside ? !cc_text_starts_with(line, "```") : cc_text_starts_with(line, "stateDiagram");
        if (!is_inside || !strstr(line, " --> "))
            continue;
        int from = index_of(vm_names, VK_VM_STATE_COUNT, strtok_r(line, " ", &rest));
        int to = index_of(vm_names, VK_VM_STATE_COUNT, strtok_r(NULL, "->: ", &rest));

        ret->edges[from][to] = true;
        for (const char *word; (word = strtok_r(NULL, ", \n", &rest));) {
            if (*word != '(')
                ret->actions[from] |= 1U << index_of(action_names, VK_ACTION_COUNT, word);
        }
    }
    ck_assert_int_eq(fclose(file), 0);
}

START_TEST(machine__is_the_diagram_in_the_docs) {
    unsigned actions[VK_VM_STATE_COUNT] = {0};
    struct diagram diagram = {0};

    read_diagram(&diagram);
    for (int number = 0; number < INPUT_COUNT; number++) {
        struct input in = input_at(number);
        enum vk_action action = vk_next_action(&in.state, in.desired, in.event);

        if (in.desired.control == VK_CONTROL_FULL && action != VK_ACTION_NONE && action != VK_ACTION_ECHO &&
            in.event > VK_ON_SHUTDOWN)
            actions[in.state.vm] |= 1U << action;
    }
    for (int from = 0; from < VK_VM_STATE_COUNT; from++) {
        ck_assert_msg(diagram.actions[from] == actions[from], "the actions of state %s differ", vm_names[from]);
        for (int to = 0; to < VK_VM_STATE_COUNT; to++) {
            bool is_legal = vk_transition_is_legal(&(struct vk_state){.vm = from}, &(struct vk_state){.vm = to});

            ck_assert_msg(from == to || diagram.edges[from][to] == is_legal, "%s --> %s", vm_names[from], vm_names[to]);
        }
    }
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("machine");

    tcase_set_timeout(tcase, 30);
    tcase_add_test(tcase, machine__every_input_follows_the_table);
    tcase_add_test(tcase, machine__ready_and_hibernated_follow_only_from_their_operation);
    tcase_add_test(tcase, machine__is_the_diagram_in_the_docs);
    return cc_test_main("provider machine", tcase);
}
