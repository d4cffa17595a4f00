/* Credentials that a host adds to a guest's HTTPS requests: what the operator, the nodes and the plugin agree on. */
#ifndef CC_META_CREDENTIALS_H
#define CC_META_CREDENTIALS_H

#include "base/error.h"

/* Types of Secrets. A node never delivers either as variables. */
#define CC_SECRET_TYPE_CREDENTIAL "cocoonstack.io/egress-credential"
#define CC_SECRET_TYPE_EGRESS_CA "cocoonstack.io/egress-ca"

/* A label, "true", of Nodes that can add credentials. New pods that name a credential select it. */
#define CC_KEY_EGRESS_CREDENTIALS "cocoonstack.io/egress-credentials"

/* A condition of pods whose domain list names a credential; other pods do not have it. The operator copies the reason
 * and the message of one that is not True to the set. No message contains a value of a Secret. */
#define CC_POD_CONDITION_CREDENTIALS "vm.cocoonstack.io/CredentialsReady"
#define CC_SET_CONDITION_CREDENTIALS "CredentialsReady"

/* Reason Ready (CredentialsReady, True): The requests of every running guest get their keys. */
#define CC_CREDENTIALS_READY "Ready"
/* Reason Pending (CredentialsReady, Unknown): A guest is starting. */
#define CC_CREDENTIALS_PENDING "Pending"
/* Reason Forbidden (CredentialsReady, False): The node may not read the namespace's Secrets. Add it to
 * `node.environmentNamespaces`. */
#define CC_CREDENTIALS_FORBIDDEN "Forbidden"
/* Reason SecretNotFound (CredentialsReady, False): Create the Secret. */
#define CC_CREDENTIALS_SECRET_NOT_FOUND "SecretNotFound"
/* Reason InvalidSecret (CredentialsReady, False): Correct the Secret's type, keys, header, domains or paths. */
#define CC_CREDENTIALS_INVALID_SECRET "InvalidSecret"
/* Reason Unavailable (CredentialsReady, False): The API server, the CA or the proxy has failed, as the message says.
 * The node retries. */
#define CC_CREDENTIALS_UNAVAILABLE "Unavailable"
/* Reason Unsupported (CredentialsReady, False): The host or the guest does not meet the requirements for credentials,
 * or the firewall cannot verify the guest's address or install its tables. */
#define CC_CREDENTIALS_UNSUPPORTED "Unsupported"
/* Reason CANotInstalled (CredentialsReady, False): The node could not write the CA into the guest. Make the guest's
 * `/etc` writable. */
#define CC_CREDENTIALS_NOT_TRUSTED "CANotInstalled"

/* The reason in the environment report of a claimed pod, and so of its claim, while any of the above holds. */
/* Reason CredentialsNotReady (CocoonClaim, wait): A credential is not in force. */
#define CC_CLAIM_CREDENTIALS_NOT_READY "CredentialsNotReady"

/* The error for a reason that lasts until a user or an administrator acts. CC_OK for any other reason, and for NULL. */
enum cc_code cc_credentials_lasting_error(const char *reason);

#endif
