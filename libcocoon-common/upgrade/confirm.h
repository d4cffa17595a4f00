/* Refusals that an administrator may accept, by the chart's value upgrade.confirm. Pure.
 *
 * Helm stores that value and passes it to later upgrades. So it is a digest of what is lost, and accepts nothing else.
 */
#ifndef CC_UPGRADE_CONFIRM_H
#define CC_UPGRADE_CONFIRM_H

#include "base/json.h"

#define CC_UPGRADE_CONFIRM "upgrade.confirm"

/* Appends {message, remedy, loss} to `findings`, and copies the strings. loss: all that the value would accept. */
void cc_upgrade_add_loss(json_t *findings, const char *message, const char *remedy, const char *loss);
/* Makes warnings of all such findings if `value` (may be NULL) confirms them. Otherwise their remedies name the value.
 */
void cc_upgrade_confirm(json_t *findings, const char *value);

#endif
