/* No kind that users can write keeps the annotations that nothing reads. */
#include "op_harness.h"

#include "service/objects.h"

static const struct cc_kube_resource *const kinds[] = {
    &cc_pod_resource,     &cc_cocoonset_resource, &cc_cocoonhibernation_resource, &cc_cocoonsnapshot_resource,
    &op_service_resource, &op_slice_resource};

START_TEST(decoders__drop_unread_annotations) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *json cc_cleanup(cc_json_decref_p) =
        api_json("{'metadata':{'name':'a','annotations':{'from-set':'1','in-env':'2','" CC_KEY_POOL "':'3'}},"
                 "'spec':{'containers':[{'env':[{},{'valueFrom':{'fieldRef':{}}}]}]}}");
    json_t *annotations = cc_json_path(json, "metadata", "annotations", NULL);
    json_t *env = cc_json_member(json_array_get(cc_json_path(json, "spec", "containers", NULL), 0), "env");
    struct cc_object *object = NULL;

    cc_json_set_text(cc_json_path(json_array_get(env, 1), "valueFrom", "fieldRef", NULL), "fieldPath",
                     "metadata.annotations['in-env']");
    cc_json_set_text(annotations, CC_KEY_POD_METADATA, "{\"annotations\":[7,\"from-set\"]}");
    cc_json_set_text(annotations, "notcocoonstack.io/large", cc_arena_printf(&arena, "%100000s", ""));
    for (int i = 0; i < 1000; i++)
        cc_json_set_text(annotations, cc_arena_printf(&arena, "small-%d", i), "");

    ck_assert_int_eq(kinds[_i]->decode(json, &object, NULL), 0);
    bool is_pod = kinds[_i] == &cc_pod_resource;
    ck_assert_uint_lt(object->arena.bytes, 2048);
    ck_assert_str_eq(cc_strmap_text(&object->meta.annotations, "from-set"), is_pod ? "1" : "");
    ck_assert_str_eq(cc_strmap_text(&object->meta.annotations, "in-env"), is_pod ? "2" : "");
    ck_assert_str_eq(cc_strmap_text(&object->meta.annotations, CC_KEY_POOL), "3");
    ck_assert_uint_eq(json_object_size(cc_json_path(json, "metadata", "annotations", NULL)), 1005);
    cc_object_unref(object);
}
END_TEST

OP_LOOP_MAIN("operator lean objects", decoders__drop_unread_annotations, kinds)
