/* The files that cocoon-guest reads: the image's configuration, its accounts, variables and module lists. */
#include <stdlib.h>
#include <string.h>

#include "fuzz/fuzz.h"
#include "modules/index.h"
#include "process/password.h"
#include "process/user.h"
#include "process/variables.h"

static void check_image(const uint8_t *data, size_t size) {
    struct cg_image image = cg_image_parse((const char *)data, size);

    fuzz_require(image.workdir[0] == '/' && image.env.count + image.entrypoint.count + image.cmd.count <= size / 5);
    cg_image_done(&image);
}

/* The first line is USER, and the rest both /etc/passwd and /etc/group. */
static void check_accounts(struct fuzz_input input) {
    char *wanted CG_AUTO_FREE = fuzz_line(&input);
    char *passwd CG_AUTO_FREE = fuzz_rest(&input, NULL);
    char *group CG_AUTO_FREE = cg_format("%s", passwd);
    char *locked CG_AUTO_FREE = cg_password_remove(passwd);
    struct cg_user user;

    fuzz_require(!locked || (strstr(locked, "root:*") && !cg_password_remove(locked)));
    free(cg_account_name(passwd, 0));
    if (cg_user_resolve(wanted, passwd, group, &user))
        fuzz_require(user.uid != (uid_t)-1 && user.gid != (gid_t)-1 && user.groups[0] == user.gid && user.home[0]);
}

static void check_variables(struct fuzz_input input) {
    char *text CG_AUTO_FREE = fuzz_rest(&input, NULL);
    size_t length = strlen(text), rendered = 0;
    struct cg_words variables = {0};
    char *original CG_AUTO_FREE = cg_format("%s", text);
    bool is_complete = cg_variables_parse(text, &variables);

    for (size_t i = 0; i < variables.count; i++) {
        bool is_comment = original[rendered] == '#';

        fuzz_require(variables.items[i][0] != '=' && strchr(variables.items[i], '='));
        rendered += is_comment ? strlen("#variable ") : strlen("export ''");
        for (const char *at = variables.items[i]; *at; at++) {
            if (is_comment)
                rendered += original[rendered] == '%' ? strlen("%XX") : 1;
            else
                rendered += *at == '\'' ? strlen("'\\''") : 1;
        }
        fuzz_require(rendered < length && original[rendered] == '\n');
        rendered++;
    }
    fuzz_require(is_complete ? rendered == length : rendered < length);
    cg_words_done(&variables);
}

/* The first line is a module's name or alias, and the rest the list. */
static void check_modules(struct fuzz_input input) {
    char *name CG_AUTO_FREE = fuzz_line(&input);
    char *list CG_AUTO_FREE = fuzz_rest(&input, NULL);
    struct cg_words files = cg_module_files(list, name), names = cg_modules_with_alias(list, name);

    fuzz_require(files.count == 0 || cg_module_is_named(files.items[files.count - 1], name));
    for (size_t i = 0; i < names.count; i++)
        fuzz_require(strstr(list, names.items[i]) != NULL);
    cg_words_done(&files);
    cg_words_done(&names);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    check_image(data, size);
    check_accounts(fuzz_input_of(data, size));
    check_variables(fuzz_input_of(data, size));
    check_modules(fuzz_input_of(data, size));
    return 0;
}
