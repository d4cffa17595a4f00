#include "store/gate.h"

#include "obs/log.h"

bool op_gate_refuses(const struct op_gate *gate) {
    return gate && gate->verdict == OP_VERDICT_OPEN;
}

static void set_verdict(struct op_gate *gate, enum op_verdict verdict, const struct cc_err *failure) {
    bool refused = op_gate_refuses(gate);

    if (verdict == gate->verdict)
        return;
    gate->verdict = verdict;
    if (verdict == OP_VERDICT_OPEN)
        cc_log_warn(OP_GATE_MESSAGE);
    else if (verdict == OP_VERDICT_CLOSED)
        cc_log_info("the registry needs a login");
    else
        cc_log_warn("the registry may be open, and new guests start", CC_KV("error", failure->msg));
    cc_event_set(&gate->has_verdict);
    if (refused != op_gate_refuses(gate))
        gate->on_change(gate->ctx);
}

void op_gate_run(void *argument) {
    struct op_gate *gate = argument;

    do {
        struct cc_err failure = {0};
        bool is_open = false;
        int rc = cc_exposure_probe(gate->registry, &is_open, &failure);

        if (cc_fiber_is_canceled())
            return;
        set_verdict(gate, rc != 0 ? OP_VERDICT_UNCLEAR : is_open ? OP_VERDICT_OPEN : OP_VERDICT_CLOSED, &failure);
    } while (cc_sleep_ms(gate->verdict == OP_VERDICT_CLOSED ? OP_GATE_CLOSED_REGISTRY_MS : OP_GATE_RETRY_MS, NULL) ==
             0);
}

int op_gate_await_verdict(struct op_gate *gate, struct cc_err *err) {
    return gate ? cc_event_wait(&gate->has_verdict, err) : 0;
}

void op_gate_confirm(struct op_gate *gate) {
    struct cc_err failure = {0};
    bool is_open = false;

    if (!gate || gate->verdict != OP_VERDICT_UNCLEAR)
        return;
    CC_DEADLINE_MS(OP_GATE_CONFIRM_MS);

    if (cc_exposure_probe(gate->registry, &is_open, &failure) == 0)
        set_verdict(gate, is_open ? OP_VERDICT_OPEN : OP_VERDICT_CLOSED, &failure);
}
