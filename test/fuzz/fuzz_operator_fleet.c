/* The input as the DER of a certificate request, which cannot be good for two nodes; and as the lines of a host table,
 * which gives no subnet twice and is read again as it was written. */
#include <openssl/pem.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "fleet/serving_request.h"
#include "fuzz/fuzz.h"
#include "policy/host_table.h"

static void check_request(const char *pem, size_t bytes) {
    const char *address = "192.0.2.1";
    struct cc_strlist addresses = {&address, 1, 1};
    struct cc_err err = {0};
    int rc = op_serving_request_check(pem, bytes, "a", &addresses, &err);

    fuzz_require_error(rc, &err);
    fuzz_require(rc != 0 || op_serving_request_check(pem, bytes, "b", &addresses, &err) == CC_DENIED);
}

static struct cc_host_table *decode(const void *lines, size_t bytes) {
    char *text cc_cleanup(cc_free_p) = cc_base64_encode(lines, bytes);
    json_t *json cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}, s:{s:s, s:s, s:s}}", "metadata", "name", "t",
                                                          "data", "nodes", text, "key", text, "mtu", text);
    struct cc_object *table = NULL;

    fuzz_require(cc_host_table_resource.decode(json, &table, &(struct cc_err){0}) == 0);
    return (struct cc_host_table *)table;
}

static void check_table(const uint8_t *data, size_t size) {
    struct cc_host_table *first = decode(data, size);
    const char *text = cc_host_table_format(first->entries, first->count, &first->base.arena);
    struct cc_host_table *second = decode(text, strlen(text));
    struct cc_host_ranges ranges;

    if (cc_host_ranges_parse(first->text, &ranges, NULL) == 0 && ranges.count > 0)
        fuzz_require(cc_host_ranges_permit(&ranges, ranges.items[ranges.count - 1].last));
    fuzz_require(first->mtu == 0 || (first->mtu >= CC_HOST_MTU_MIN && first->mtu <= CC_HOST_MTU_MAX));
    fuzz_require(first->count == second->count);
    for (size_t i = 0; i < first->count; i++) {
        const struct cc_host_entry *entry = &first->entries[i];

        fuzz_require(entry->address == second->entries[i].address && entry->subnet == second->entries[i].subnet);
        for (size_t j = 0; j < i; j++)
            fuzz_require(!entry->subnet || entry->subnet != first->entries[j].subnet);
    }
    cc_object_unref(&first->base);
    cc_object_unref(&second->base);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size > OP_SERVING_REQUEST_BYTES_MAX)
        return 0;
    BIO *out = BIO_new(BIO_s_mem());
    char *pem = NULL;

    PEM_write_bio(out, PEM_STRING_X509_REQ, "", data, (long)size);
    size_t bytes = (size_t)BIO_get_mem_data(out, &pem);

    check_request(pem, bytes);
    check_request((const char *)data, size);
    check_table(data, size);
    BIO_free(out);
    return 0;
}
