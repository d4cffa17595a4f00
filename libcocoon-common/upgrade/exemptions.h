/* The part of the check before an upgrade that finds the namespaces which would lose their exemption from the admission
 * rules for pods. */
#ifndef CC_UPGRADE_EXEMPTIONS_H
#define CC_UPGRADE_EXEMPTIONS_H

#include "kube/client.h"

/* wanted: the namespaceSelector of the new policy for pods, borrowed. Compares it with the installed one, and appends
 * {message, remedy, warning} to `findings` for each namespace that loses its exemption and has pods. That is a refusal
 * only if the rules would forbid one of them. A finding quotes nothing that a tenant has written. Fails if a read does.
 */
CC_YIELDS CC_MUST_USE int cc_upgrade_check_exemptions(const struct cc_kube *kube, const json_t *wanted,
                                                      json_t *findings, struct cc_err *err);

#endif
