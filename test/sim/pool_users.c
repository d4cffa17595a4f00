/* What users do with the pool and its claims, and when. */
#include "api/cocoonclaim.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "pools.h"

#define GROUP "cocoonset.cocoonstack.io/v1"
#define POOLS_PATH "/apis/" GROUP "/namespaces/" SIM_NAMESPACE "/cocoonpools"
#define CLAIMS_PATH "/apis/" GROUP "/namespaces/" SIM_NAMESPACE "/cocoonclaims"
#define ACTION_MEAN_MS 12000
#define BURST_MS 300
#define MISTAKE_ONE_IN 8
#define AMPLE_SEATS 12

static bool send_text(struct sim_world *world, const char *method, const char *path, const char *single_quoted) {
    json_t *body cc_cleanup(cc_json_decref_p) = sim_json(single_quoted);

    return sim_user_send(world, method, path, cc_text_equal(method, "PATCH") ? "application/merge-patch+json" : NULL,
                         body);
}

bool sim_user_apply_pool(struct sim_world *world, const char *spec) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("{'spec':{%s}}", spec);

    if (sim_pool(world))
        return send_text(world, "PATCH", POOLS_PATH "/" SIM_POOL, text);
    json_t *fields cc_cleanup(cc_json_decref_p) = sim_json(text);
    json_t *pool cc_cleanup(cc_json_decref_p) =
        sim_json("{'apiVersion':'" GROUP "','kind':'CocoonPool','metadata':{'name':'" SIM_POOL "'},"
                 "'spec':{'claimLabels':['team'],'template':{'spec':{'agent':{'image':'r/y:1','mode':'run'}}}}}");

    json_object_update_recursive(pool, fields);
    return sim_user_send(world, "POST", POOLS_PATH, NULL, pool);
}

bool sim_user_delete_pool(struct sim_world *world) {
    return sim_user_send(world, "DELETE", POOLS_PATH "/" SIM_POOL, NULL, NULL);
}

/* The token is the name of the Secret and of its key, which shows in the guest's file as a value does. */
static const char *fields_for(struct sim_world *world, enum sim_brings brings, const char *token,
                              struct cc_arena *arena) {
    if (brings == SIM_BRINGS_NOTHING)
        return "";
    if (brings == SIM_BRINGS_VARIABLE)
        return cc_arena_printf(arena, ",'env':[{'name':'TOKEN','value':'%s'}]", token);
    if (brings == SIM_BRINGS_LIST)
        return cc_arena_printf(arena, ",'env':[{'name':'TOKEN','value':'%s'}],'egress':{},'podLabels':{'team':'a'}",
                               token);
    fake_kube_put_text(world->api, cc_arena_printf(arena,
                                                   "{'apiVersion':'v1','kind':'Secret','data':{'%s':'eA=='},"
                                                   "'metadata':{'name':'%s','namespace':'" SIM_NAMESPACE "'}}",
                                                   token, token));
    return cc_arena_printf(arena, ",'envFrom':[{'secretRef':{'name':'%s'}}],'podLabels':{'team':'a'}", token);
}

bool sim_user_claim(struct sim_world *world, int number, enum sim_brings brings) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *token = brings == SIM_BRINGS_NOTHING ? "" : cc_arena_printf(&arena, "t%04u", world->pools->tokens++);

    return send_text(world, "POST", CLAIMS_PATH,
                     cc_arena_printf(&arena,
                                     "{'apiVersion':'" GROUP "','kind':'CocoonClaim',"
                                     "'metadata':{'name':'c%d','annotations':{'" SIM_TOKEN "':'%s'}},"
                                     "'spec':{'poolRef':{'name':'" SIM_POOL "'}%s}}",
                                     number, token, fields_for(world, brings, token, &arena)));
}

bool sim_user_pause_claim(struct sim_world *world, int number, bool on) {
    return sim_user_patch_set(world, sim_text(sim_claim(world, number), "status", "setName"),
                              on ? "{'spec':{'suspend':true}}" : "{'spec':{'suspend':false}}");
}

/* set: NULL = the claim itself. */
static bool delete_claimed(struct sim_world *world, int number, const char *set) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf(CLAIMS_PATH "/c%d", number);

    world->pools->is_user_deleting = true;
    bool is_done = set ? sim_user_delete_set(world, set) : sim_user_send(world, "DELETE", path, NULL, NULL);

    world->pools->is_user_deleting = false;
    return is_done;
}

bool sim_user_delete_claim(struct sim_world *world, int number) {
    return delete_claimed(world, number, NULL);
}

/* --- random users ------------------------------------------------------------------------------------------------- */

static int below(struct sim_world *world, size_t count) {
    return (int)sim_random_below(&world->pools->random, count);
}

static bool use_snapshot(struct sim_world *world, const json_t *snapshot) {
    const char *image = cc_json_text(json_array_get(cc_json_path(snapshot, "status", "members", NULL), 0), "image");
    char *spec cc_cleanup(cc_free_p) =
        cc_xasprintf("'template':{'spec':{'fromSnapshot':'%s','agent':{'image':'%s','mode':'%s'}}}",
                     sim_text(snapshot, "metadata", "name"), cc_text_or(image, "r/y:1"),
                     image && sim_is_base(image) ? "clone" : "run");

    return sim_user_apply_pool(world, spec);
}

static bool edit_pool(struct sim_world *world) {
    static const char *const edits[] = {
        "'replicas':0",
        "'replicas':1,'whenEmpty':'Wait'",
        "'replicas':2,'whenEmpty':'Wait','updateStrategy':'Rolling'",
        "'replicas':2,'whenEmpty':'Create'",
        "'replicas':3,'maxClaimDuration':null",
        "'maxClaimDuration':'90s'",
        "'template':{'spec':{'fromSnapshot':null,'agent':{'image':'r/y:1','mode':'run'}}}",
        "'template':{'spec':{'fromSnapshot':null,'agent':{'image':'r/y:2','mode':'run'}}}",
        "'template':{'spec':{'hibernatePolicy':'release'}}",
        "'template':{'spec':{'idle':{'suspendAfter':'30s'}}}",
        "'commandStart':'OnClaim','template':{'spec':{'agent':{'command':['serve']}}}",
        "'commandStart':'Ahead','template':{'spec':{'agent':{'command':['serve']}}}",
    };
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    if (sim_pool(world) && below(world, 8) == 0)
        return sim_user_delete_pool(world);
    if (json_array_size(snapshots) > 0 && below(world, 4) == 0)
        return use_snapshot(world, json_array_get(snapshots, (size_t)below(world, json_array_size(snapshots))));
    return sim_user_apply_pool(world, edits[below(world, CC_ARRAY_LENGTH(edits))]);
}

static bool limit_claim(struct sim_world *world, int number) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_wall end = {cc_loop_now_wall(world->loop).ns + below(world, 40) * CC_NS_PER_S};
    char time[CC_RFC3339_BYTES];

    return send_text(
        world, "PATCH", cc_arena_printf(&arena, CLAIMS_PATH "/c%d", number),
        cc_json_path(sim_claim(world, number), "spec", "lifecycle", NULL)
            ? "{'spec':{'lifecycle':null}}"
            : cc_arena_printf(&arena, "{'spec':{'lifecycle':{'shutdownTime':'%s'}}}", cc_rfc3339_seconds(end, time)));
}

static bool use_claim(struct sim_world *world, int number) {
    const json_t *claim = sim_claim(world, number);
    const char *name = sim_text(claim, "status", "setName"), *pod = sim_text(claim, "status", "podName");
    const json_t *set = sim_set(world, name);
    int choice = below(world, 12);

    if (choice < 2)
        return limit_claim(world, number);
    if (choice < 6 || !set)
        return sim_user_delete_claim(world, number);
    if (choice == 6)
        return delete_claimed(world, number, name);
    if (choice == 7)
        return sim_user_delete_pod(world, pod);
    return sim_user_pause_claim(world, number, !cc_json_bool(cc_json_member(set, "spec"), "suspend"));
}

static void tally(struct sim_world *world, enum sim_action action, bool is_done) {
    world->result->tally.actions[action][0]++;
    world->result->tally.actions[action][1] += is_done;
}

void sim_pool_users_run(void *arg) {
    struct sim_world *world = arg;

    while (cc_sleep_ms(1 + below(world, below(world, 3) ? 2 * ACTION_MEAN_MS : BURST_MS), NULL) == 0 &&
           world->faults_on) {
        int number = below(world, SIM_CLAIMS);

        world->user_errs = below(world, MISTAKE_ONE_IN) == 0;
        if (below(world, sim_pool(world) ? 5 : 2) == 0)
            tally(world, SIM_EDIT_POOL, edit_pool(world));
        else if (sim_claim(world, number))
            tally(world, SIM_USE_CLAIM, use_claim(world, number));
        else
            tally(world, SIM_CLAIM,
                  sim_user_claim(world, number, (enum sim_brings)below(world, SIM_BRINGS_SECRET + 1)));
    }
    /* With capacity, and a template that cannot expire, nothing excuses a claim that is not served. */
    world->extra_seats = AMPLE_SEATS;
    if (cc_json_path(sim_pool(world), "spec", "template", "spec", "fromSnapshot", NULL))
        sim_user_apply_pool(world, "'template':{'spec':{'fromSnapshot':null}}");
}
