/* Whatever a Node lists as its lost VMs, each entry is unchanged by a second round of decoding and encoding. */
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "fuzz/fuzz.h"
#include "meta/lost_vms.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    json_t *vms cc_cleanup(cc_json_decref_p) = cc_lost_vms_parse(text), *record;
    const char *id;

    fuzz_require(!cc_vm_id_is_listed(text, "") && (!cc_vm_id_is_listed(text, "A1") || strstr(text, "A1")));
    json_object_foreach (vms, id, record) {
        struct cc_lost_vm vm = cc_lost_vm_decode(record);
        json_t *first cc_cleanup(cc_json_decref_p) = cc_lost_vm_encode(&vm);

        vm = cc_lost_vm_decode(first);
        json_t *second cc_cleanup(cc_json_decref_p) = cc_lost_vm_encode(&vm);

        fuzz_require(json_equal(first, second));
    }
    return 0;
}
