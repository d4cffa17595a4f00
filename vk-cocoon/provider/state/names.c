#include "provider/state/names.h"

#include "base/alloc.h"
#include "base/text.h"
#include "provider/state/names.h"

struct vk_named *vk_named_find(struct vk_provider *provider, const char *name, bool make) {
    struct vk_named *named = NULL;

    HASH_FIND_STR(provider->named, name, named);
    if (named || !make)
        return named;
    named = CC_NEW(struct vk_named);
    named->name = cc_xstrdup(name);
    HASH_ADD_KEYPTR(hh, provider->named, named->name, strlen(named->name), named);
    return named;
}

static void named_free(struct vk_provider *provider, struct vk_named *named) {
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): its neighbours in the table are alive */
    HASH_DEL(provider->named, named);
    vk_vm_unref(named->vm);
    free(named->name);
    free(named);
}

void vk_named_prune(struct vk_provider *provider, const char *name) {
    struct vk_named *named = vk_named_find(provider, name, false);

    if (named && !named->vm && !named->suspect && !named->watched && !named->occupied)
        named_free(provider, named);
}

void vk_names_free(struct vk_provider *provider) {
    struct vk_named *named, *next;

    HASH_ITER (hh, provider->named, named, next)
        named_free(provider, named);
}

const struct vk_vm *vk_named_get(struct vk_provider *provider, const char *name) {
    const struct vk_named *named = vk_named_find(provider, name, false);

    return named ? named->vm : NULL;
}

void vk_named_put(struct vk_provider *provider, const struct vk_vm *vm) {
    if (cc_text_is_empty(vm->name))
        return;
    struct vk_named *named = vk_named_find(provider, vm->name, true);
    const struct vk_vm *old = named->vm;

    named->vm = vk_vm_ref(vm);
    named->suspect = named->occupied = false;
    vk_vm_unref(old);
}

void vk_named_drop(struct vk_provider *provider, const char *name, const char *vm_id) {
    struct vk_named *named = vk_named_find(provider, name, false);
    const struct vk_vm *vm = named ? named->vm : NULL;

    if (!vm || !cc_text_equal(vm->id, vm_id))
        return;
    named->vm = NULL;
    vk_named_prune(provider, vm->name); /* name may live in the record: it goes last */
    vk_vm_unref(vm);
}
