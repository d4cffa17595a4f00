#include "firewall/script.h"

#include <stdio.h>
#include <uthash.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/text.h"

#define KEY_BYTES 160
#define UNLIMITED (SIZE_MAX / 4) /* the limits on policies and domain lists bound a script */
#define ADD_TABLES "add table bridge " VK_TABLE_NAME "\nadd table inet " VK_TABLE_NAME "\n"

/* In this order, nothing is referred to before it exists or deleted while it is referred to. */
enum section { DECLARE, CLEAR, FILL, DELETE, SECTIONS };
enum kind { CHAIN, SET, MAP, ELEMENT };

struct vk_script_object {
    UT_hash_handle hh;
    enum kind kind;
    uint64_t round, version;
    char *content;
    char key[]; /* as a command names it; an element lacks its closing brace */
};
struct vk_script {
    struct vk_script_object *objects;
    struct vk_script_group *group;
    struct cc_buf sections[SECTIONS];
    uint64_t round;
};

const char vk_script_removal[] =
    ADD_TABLES "delete table bridge " VK_TABLE_NAME "\ndelete table inet " VK_TABLE_NAME "\n";
static const char *const tables[] = {"bridge " VK_TABLE_NAME " ", "inet " VK_TABLE_NAME " "};
static const char *const kinds[] = {"chain ", "set ", "map ", "element "};

struct vk_script *vk_script_new(void) {
    struct vk_script *script = CC_NEW(struct vk_script);

    script->round = 1;
    return script;
}

static void forget(struct vk_script *script, struct vk_script_object *object) {
    /* NOLINTNEXTLINE(clang-analyzer-*): the analyzer cannot follow the links of uthash */
    HASH_DEL(script->objects, object);
    free(object->content);
    free(object);
}

void vk_script_reset(struct vk_script *script) {
    struct vk_script_object *object, *next;

    HASH_ITER (hh, script->objects, object, next)
        forget(script, object);
    script->round++; /* invalidates the groups */
}

void vk_script_free(struct vk_script *script) {
    vk_script_reset(script);
    free(script);
}

void vk_script_begin(struct vk_script *script) {
    script->round++;
    for (size_t i = 0; i < SECTIONS; i++)
        cc_buf_init(&script->sections[i], UNLIMITED);
    if (!script->objects)
        cc_buf_printf(&script->sections[DECLARE], "%s" ADD_TABLES, vk_script_removal);
}

static void clear(struct vk_script *script, const struct vk_script_object *object) {
    cc_buf_printf(&script->sections[CLEAR], object->kind == ELEMENT ? "delete %s }\n" : "flush %s\n", object->key);
}

char *vk_script_finish(struct vk_script *script) {
    struct vk_script_object *object, *next;
    struct cc_buf *whole = &script->sections[DECLARE];

    HASH_ITER (hh, script->objects, object, next) {
        if (object->round == script->round)
            continue;
        if (object->kind == CHAIN || object->kind == ELEMENT)
            clear(script, object);
        if (object->kind != ELEMENT)
            cc_buf_printf(&script->sections[DELETE], "delete %s\n", object->key);
        forget(script, object);
    }
    for (size_t i = DECLARE + 1; i < SECTIONS; i++) {
        cc_buf_append(whole, script->sections[i].data, script->sections[i].len);
        cc_buf_done(&script->sections[i]);
    }
    char *text = cc_buf_steal(whole);

    cc_buf_done(whole);
    return text;
}

/* A new object has no content. */
static struct vk_script_object *keep(struct vk_script *script, enum kind kind, enum vk_table table, const char *name,
                                     const char *element) {
    struct vk_script_group *group = script->group;
    struct vk_script_object *object = NULL;
    char key[KEY_BYTES];
    size_t length = (size_t)snprintf(key, sizeof key, "%s%s%s%s%s", kinds[kind], tables[table], name,
                                     *element ? " { " : "", element);

    cc_assert(length < sizeof key);
    HASH_FIND(hh, script->objects, key, length, object);
    if (!object) {
        object = cc_xcalloc(1, sizeof *object + length + 1);
        object->kind = kind;
        memcpy(object->key, key, length);
        HASH_ADD_KEYPTR(hh, script->objects, object->key, length, object);
    }
    object->round = script->round;
    if (group) {
        group->objects = cc_xrealloc(group->objects, (group->count + 1) * sizeof(struct vk_script_object *));
        group->objects[group->count++] = object;
    }
    return object;
}

static bool needs_filling(struct vk_script *script, struct vk_script_object *object, const char *content,
                          uint64_t version) {
    if (object->content && object->version == version && cc_text_equal(object->content, content))
        return false;
    if (object->content)
        clear(script, object);
    free(object->content);
    object->content = cc_xstrdup(content);
    object->version = version;
    return true;
}

void vk_script_chain(struct vk_script *script, enum vk_table table, const char *name, const char *hook,
                     const char *rules) {
    struct vk_script_object *object = keep(script, CHAIN, table, name, "");

    if (!object->content && hook)
        cc_buf_printf(&script->sections[DECLARE], "add %s { %s; }\n", object->key, hook);
    else if (!object->content)
        cc_buf_printf(&script->sections[DECLARE], "add %s\n", object->key);
    if (!needs_filling(script, object, rules, 0))
        return;
    for (const char *end = strchr(rules, '\n'); end; rules = end + 1, end = strchr(rules, '\n'))
        cc_buf_printf(&script->sections[FILL], "add rule %s%s %.*s\n", tables[table], name, (int)(end - rules), rules);
}

void vk_script_map(struct vk_script *script, enum vk_table table, const char *name, const char *type) {
    struct vk_script_object *object = keep(script, MAP, table, name, "");

    if (needs_filling(script, object, "", 0))
        cc_buf_printf(&script->sections[DECLARE], "add %s { typeof %s : verdict; }\n", object->key, type);
}

bool vk_script_set(struct vk_script *script, enum vk_table table, const char *name, const char *type,
                   uint64_t version) {
    struct vk_script_object *object = keep(script, SET, table, name, "");

    if (!object->content)
        cc_buf_printf(&script->sections[DECLARE], "add %s { typeof %s; }\n", object->key, type);
    return needs_filling(script, object, "", version);
}

void vk_script_fill(struct vk_script *script, enum vk_table table, const char *name, const char *elements) {
    if (*elements)
        cc_buf_printf(&script->sections[FILL], "add element %s%s { %s }\n", tables[table], name, elements);
}

void vk_script_element(struct vk_script *script, enum vk_table table, const char *set, const char *key,
                       const char *chain, uint64_t version) {
    struct vk_script_object *object = keep(script, ELEMENT, table, set, key);

    if (needs_filling(script, object, cc_text_or(chain, ""), version))
        cc_buf_printf(&script->sections[FILL], "add %s%s%s }\n", object->key, chain ? " : jump " : "", object->content);
}

bool vk_script_keep_group(struct vk_script *script, struct vk_script_group *group) {
    bool is_valid = group->round + 1 == script->round;

    if (!is_valid) {
        vk_script_group_done(group);
        script->group = group;
    }
    for (size_t i = 0; i < group->count; i++)
        group->objects[i]->round = script->round;
    group->round = script->round;
    return is_valid;
}

void vk_script_end_group(struct vk_script *script) {
    script->group = NULL;
}

void vk_script_group_done(struct vk_script_group *group) {
    free(group->objects);
    *group = (struct vk_script_group){0};
}
