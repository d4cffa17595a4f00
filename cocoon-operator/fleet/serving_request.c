#include "fleet/serving_request.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/alloc.h"
#include "base/text.h"

static bool string_is(const ASN1_STRING *string, const char *text) {
    return (size_t)ASN1_STRING_length(string) == strlen(text) &&
           memcmp(ASN1_STRING_get0_data(string), text, strlen(text)) == 0;
}

static bool has_entry(const X509_NAME *subject, int nid, const char *text) {
    int index = X509_NAME_get_index_by_NID(subject, nid, -1);

    return index >= 0 && string_is(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)), text);
}

static bool is_own_name(const GENERAL_NAME *name, const char *node_name, const struct cc_strlist *addresses) {
    char text[INET6_ADDRSTRLEN];

    if (name->type != GEN_IPADD)
        return name->type == GEN_DNS && string_is(name->d.dNSName, node_name);
    int bytes = ASN1_STRING_length(name->d.iPAddress);

    return (bytes == 4 || bytes == 16) &&
           inet_ntop(bytes == 4 ? AF_INET : AF_INET6, ASN1_STRING_get0_data(name->d.iPAddress), text, sizeof text) &&
           (cc_text_equal(text, "127.0.0.1") || cc_strlist_has(addresses, text));
}

/* libcrypto reads only the first list of extensions, and the signer reads all of them. */
static bool has_own_names(X509_REQ *request, const char *node_name, const struct cc_strlist *addresses) {
    if (X509_REQ_get_attr_count(request) != 1 || X509_ATTRIBUTE_count(X509_REQ_get_attr(request, 0)) != 1)
        return false;
    STACK_OF(X509_EXTENSION) *extensions = X509_REQ_get_extensions(request);
    GENERAL_NAMES *names = X509V3_get_d2i(extensions, NID_subject_alt_name, NULL, NULL);
    bool are_own = sk_X509_EXTENSION_num(extensions) == 1 && sk_GENERAL_NAME_num(names) > 0;

    for (int i = 0; are_own && i < sk_GENERAL_NAME_num(names); i++)
        are_own = is_own_name(sk_GENERAL_NAME_value(names, i), node_name, addresses);
    GENERAL_NAMES_free(names);
    sk_X509_EXTENSION_pop_free(extensions, X509_EXTENSION_free);
    return are_own;
}

/* Only the text that libcrypto itself would write is accepted, so the signer cannot find another request in it. */
static X509_REQ *parse(const char *pem, size_t bytes) {
    BIO *in = BIO_new_mem_buf(pem, (int)bytes), *out = BIO_new(BIO_s_mem());
    char no_password[] = "", *written = NULL;
    X509_REQ *request = in && out ? PEM_read_bio_X509_REQ(in, NULL, NULL, no_password) : NULL;

    if (request && (!PEM_write_bio_X509_REQ(out, request) || BIO_get_mem_data(out, &written) != (long)bytes ||
                    memcmp(written, pem, bytes) != 0))
        X509_REQ_free(cc_take(request));
    BIO_free(in);
    BIO_free(out);
    return request;
}

int op_serving_request_check(const char *pem, size_t bytes, const char *node_name, const struct cc_strlist *addresses,
                             struct cc_err *err) {
    char *common_name cc_cleanup(cc_free_p) = cc_xasprintf("system:node:%s", node_name);
    X509_REQ *request = bytes <= OP_SERVING_REQUEST_BYTES_MAX ? parse(pem, bytes) : NULL;
    EVP_PKEY *key = request ? X509_REQ_get0_pubkey(request) : NULL;
    const X509_NAME *subject = key ? X509_REQ_get_subject_name(request) : NULL;
    int rc = 0;

    if (!key || X509_REQ_verify(request, key) != 1)
        rc = cc_err_set(err, CC_DENIED, "spec.request is not one signed PEM request of at most %d bytes",
                        OP_SERVING_REQUEST_BYTES_MAX);
    else if (X509_NAME_entry_count(subject) != 2 || !has_entry(subject, NID_organizationName, "system:nodes") ||
             !has_entry(subject, NID_commonName, common_name))
        rc = cc_err_set(err, CC_DENIED, "its subject is not O=system:nodes, CN=%s", common_name);
    else if (!has_own_names(request, node_name, addresses))
        rc = cc_err_set(err, CC_DENIED, "it asks for more than the name %s and addresses that only its host has",
                        node_name);
    X509_REQ_free(request);
    ERR_clear_error();
    return rc;
}
