# cocoon in C. `make help` lists the main targets, and test/suites.py the tests. Out-of-tree build in build/<variant>.
# Trying the built-in rules on every header takes most of the time of a build with little to do.
MAKEFLAGS += --no-builtin-rules
VARIANT ?= release
BUILD   := build/$(VARIANT)
PREFIX  ?= /usr/local
# A virtual environment is on the PATH and needs no root.
PLUGIN_PREFIX = $(if $(filter file,$(origin PREFIX)),$(or $(VIRTUAL_ENV),$(HOME)/.local),$(PREFIX))
# A variable that happens to be in the environment must not delete anything.
DELETES_DATA := $(filter command line,$(origin DELETE_DATA))
REMOVE_ROOT  := $(if $(DELETES_DATA),[ "$$DELETE_DATA" != 1 ] || hack/in-root --remove)

# On other systems than Debian 12 and 13, most goals are made in a Debian 13 root. $(shell) gets no variable of the command line.
ROOT_GOALS := $(shell COCOON_DATA='$(subst ','\'',$(COCOON_DATA))' hack/in-root --goals $(MAKECMDGOALS))
ifneq ($(ROOT_GOALS),)
include hack/root/goals.mk
else # to the end of this file
IS_IN_ROOT := $(wildcard /etc/cocoon-root)

ifeq ($(origin CC),default)
CC := gcc
endif
VERSION    := $(shell hack/version 2>/dev/null || echo unknown)
REVISION   := $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
BUILD_TIME := $(shell TZ=UTC git log -1 --format=%cd --date=format-local:%Y-%m-%dT%H:%M:%SZ 2>/dev/null || echo unknown)

PKGS     := libcurl jansson yaml-0.1 libcrypto zlib
# llhttp is a library where pkg-config knows it. Debian 12 packages only its C sources, which are compiled from there.
LLHTTP_SOURCE_DIR  ?= /usr/share/llhttp
LLHTTP_INCLUDE_DIR ?= /usr/share/include/llhttp
ifeq ($(shell pkg-config --exists libllhttp 2>/dev/null && echo yes),yes)
PKGS            += libllhttp
LLHTTP_CPPFLAGS := $(shell pkg-config --cflags libllhttp)
else
LLHTTP_CPPFLAGS := -isystem $(LLHTTP_INCLUDE_DIR)
LLHTTP_OBJECTS  := $(patsubst %,$(BUILD)/obj/llhttp/llhttp_%.o,api http llhttp)
endif
# A newer compiler's warnings stop developers, but not users. The export passes the choice on to recursive builds.
TOLERANT ?= $(if $(filter up images host-image interpreter-image install install-plugin,$(MAKECMDGOALS)),hack/tolerate-warnings)
export TOLERANT
WERROR   ?= -Werror
WARNINGS := -Wall -Wextra -Wshadow -Wmissing-prototypes -Wstrict-prototypes -Wvla -Wundef -Wformat=2 $(WERROR)
CPPFLAGS := -D_GNU_SOURCE -Ilibcocoon-common -isystem /usr/include/uthash
# Objects do not name the checkout's folder, so all clones share the compiler cache.
CFLAGS   := -std=gnu23 -g -fno-omit-frame-pointer -fno-common -pthread $(WARNINGS) "-fdebug-prefix-map=$$PWD=."
LDFLAGS  := -pthread
LDLIBS   := $(shell pkg-config --libs $(PKGS) 2>/dev/null) -lev -lm \
	-Wl,--as-needed -lssl -lresolv -lzstd -lmnl -lmbedtls -lmbedx509 -lmbedcrypto -Wl,--no-as-needed

ifeq ($(VARIANT),release)
CFLAGS  += -O2 -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3 -fstack-protector-strong -fPIE -fno-plt
LDFLAGS += -pie -Wl,-z,relro,-z,now
else ifeq ($(VARIANT),asan)
CFLAGS  += -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -DCC_ASAN
LDFLAGS += -fsanitize=address,undefined
else ifeq ($(VARIANT),debug)
CFLAGS  += -O0
else ifeq ($(VARIANT),valgrind)
CFLAGS  += -O1 -DCC_VALGRIND
else ifeq ($(VARIANT),callgraph)
CFLAGS  += -O0 -fcallgraph-info=su
else ifeq ($(VARIANT),fuzz)
CC      := clang-22
CFLAGS  += -O1 -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all -DCC_ASAN
LDFLAGS += -fsanitize=fuzzer,address,undefined
else
$(error VARIANT=$(VARIANT): use release, asan, debug, valgrind, callgraph or fuzz)
endif

# Their reports need lines, not variables, and those take a quarter of the compiler's time.
ifneq ($(filter asan valgrind fuzz callgraph,$(VARIANT)),)
CFLAGS  += -g1
endif

CCACHE   := $(if $(findstring ccache,$(CC)),,$(shell command -v ccache))
LAUNCHER ?= $(TOLERANT) $(if $(and $(CCACHE),$(filter callgraph,$(VARIANT))),hack/cached-callgraph,$(CCACHE))

LIB_SOURCES      := $(sort $(wildcard libcocoon-common/*/*.c libcocoon-common/*/*/*.c))
OPERATOR_SOURCES := $(sort $(wildcard cocoon-operator/*.c cocoon-operator/*/*.c cocoon-operator/*/*/*.c))
NODE_SOURCES     := $(filter-out vk-cocoon/programs/%,$(sort $(wildcard vk-cocoon/*.c vk-cocoon/*/*.c vk-cocoon/*/*/*.c)))
PLUGIN_SOURCES   := $(sort $(wildcard kubectl-cocoon/*.c kubectl-cocoon/*/*.c))
SIM_SOURCES      := $(sort $(wildcard test/cocoon-sim/*.c))
UNIT_SOURCES     := $(sort $(wildcard test/unit/*/test_*.c))
SUPPORT_SOURCES  := $(sort $(wildcard test/support/*.c))
NODE_SUPPORT_SOURCES := $(sort $(wildcard test/support/node/*.c))
SIMULATOR_SOURCES := $(sort $(wildcard test/sim/*.c))

objects = $(patsubst %.c,$(BUILD)/obj/%.o,$(1))
LIB           := $(BUILD)/libcocoon-common.a
# The same with a constant version, so that a commit relinks no test program.
TEST_LIB      := $(BUILD)/libcocoon-common-test.a
OPERATOR      := $(BUILD)/cocoon-operator
NODE_AGENT    := $(BUILD)/vk-cocoon
PLUGIN        := $(BUILD)/kubectl-cocoon
COCOON_SIM    := $(BUILD)/cocoon-sim
OPERATOR_LIB  := $(BUILD)/liboperator.a
NODE_LIB      := $(BUILD)/libnode.a
PLUGIN_LIB    := $(BUILD)/libplugin.a
# The shared libarchive would bring libxml2 and ICU into what is shipped. Its tar reader needs neither.
LIBARCHIVE    := $(or $(wildcard $(shell pkg-config --variable=libdir libarchive 2>/dev/null)/libarchive.a),-larchive)
SUPPORT_LIB   := $(BUILD)/libsupport.a
NODE_SUPPORT_LIB := $(BUILD)/libnodesupport.a
SIMULATOR     := $(BUILD)/sim
UNIT_FOLDERS  := $(sort $(patsubst test/unit/%/,%,$(dir $(UNIT_SOURCES))))
# fuzz_<name>.c sees the library, fuzz_node_<name>.c and fuzz_operator_<name>.c a daemon as well.
FUZZ_NAMES    := $(patsubst test/fuzz/fuzz_%.c,%,$(sort $(wildcard test/fuzz/fuzz_*.c)))
FUZZ_PREFIXES := node_ operator_ guest_ image_ qemu_ cp_
UNIT_PROGRAMS := $(UNIT_FOLDERS:%=$(BUILD)/unit/%/all) $(patsubst %,$(BUILD)/unit/fuzz/%,all $(FUZZ_PREFIXES:=all))
FUZZERS       := $(FUZZ_NAMES:%=$(BUILD)/fuzz/%)

# V=1 shows the commands.
ifeq ($(V),1)
QUIET :=
say = @:
else
QUIET := @
say = @printf '  %-6s %s\n'
endif

all: ## the library, both daemons, the kubectl plugin, the simulated host
.PHONY: all lib unit help
all: $(LIB) $(if $(wildcard cocoon-operator/main.c),$(OPERATOR)) $(if $(wildcard vk-cocoon/main.c),$(NODE_AGENT)) $(if $(PLUGIN_SOURCES),$(PLUGIN)) $(if $(SIM_SOURCES),$(COCOON_SIM))
lib: $(LIB)

$(BUILD)/obj/%.o: %.c
	@mkdir -p $(@D)
	$(say) CC $<
	$(QUIET)$(LAUNCHER) $(CC) $(CPPFLAGS) $(CFLAGS) $(EXTRA_CFLAGS) -MMD -MP -c -o $@ $<

# Without our warnings and call graph, but with the variant's hardening and sanitizers. Version 9 is always strict.
$(LLHTTP_OBJECTS): $(BUILD)/obj/llhttp/llhttp_%.o: $(LLHTTP_SOURCE_DIR)/%.c
	@mkdir -p $(@D)
	$(say) CC $<
	$(QUIET)$(LAUNCHER) $(CC) $(LLHTTP_CPPFLAGS) -DLLHTTP_STRICT_MODE=1 $(filter-out $(WARNINGS) -fcallgraph-info%,$(CFLAGS)) -c -o $@ $<
$(call objects,libcocoon-common/http/server_parse.c libcocoon-common/http/client_upgrade.c libcocoon-common/base/minimum_versions.c): CPPFLAGS += $(LLHTTP_CPPFLAGS)

# Each program sees the library and its own folder only: the two daemons never include each other.
$(BUILD)/obj/libcocoon-common/%.o: EXTRA_CFLAGS = -Wconversion
$(BUILD)/obj/cocoon-operator/%.o: EXTRA_CFLAGS = -Wconversion -Icocoon-operator
$(BUILD)/obj/vk-cocoon/%.o: EXTRA_CFLAGS = -Wconversion -Ivk-cocoon
$(BUILD)/obj/kubectl-cocoon/%.o: EXTRA_CFLAGS = -Wconversion -Ikubectl-cocoon
$(BUILD)/obj/test/cocoon-sim/%.o: EXTRA_CFLAGS = -Itest/cocoon-sim -Ivk-cocoon/programs/qemu
$(BUILD)/obj/test/sim/%.o: EXTRA_CFLAGS = -Itest -Itest/sim -Ivk-cocoon -Icocoon-operator
$(BUILD)/obj/test/sim/rights.o: CPPFLAGS += -DCC_TEST_TEMPLATES='"$(CURDIR)/charts/cocoon/templates"'
$(BUILD)/obj/test/support/%.o: EXTRA_CFLAGS = -Itest
$(BUILD)/obj/test/support/fake_kube_schema.o: EXTRA_CFLAGS = -Itest -DCC_TEST_CRDS='"$(CURDIR)/charts/cocoon/crds"'
$(BUILD)/obj/test/support/node/%.o: EXTRA_CFLAGS = -Itest -Ivk-cocoon
$(BUILD)/obj/test/unit/operator/%.o: EXTRA_CFLAGS = -Itest -Icocoon-operator
$(BUILD)/obj/test/unit/node/%.o: EXTRA_CFLAGS = -Itest -Ivk-cocoon
$(BUILD)/obj/test/unit/plugin/%.o: EXTRA_CFLAGS = -Itest -Ikubectl-cocoon
$(BUILD)/obj/test/unit/%.o: EXTRA_CFLAGS ?= -Itest
# Optimising a unit test takes longer than running it.
$(BUILD)/obj/test/unit/%.o: CFLAGS += -O0 -U_FORTIFY_SOURCE
$(BUILD)/obj/test/fuzz/%.o: EXTRA_CFLAGS = -Itest
$(BUILD)/obj/test/fuzz/fuzz_node_%.o: EXTRA_CFLAGS = -Itest -Ivk-cocoon
$(BUILD)/obj/test/fuzz/fuzz_plugin_%.o: EXTRA_CFLAGS = -Itest -Ikubectl-cocoon
$(BUILD)/obj/test/fuzz/fuzz_cp_%.o: EXTRA_CFLAGS = -Itest -Ikubectl-cocoon
$(BUILD)/obj/test/fuzz/fuzz_operator_%.o: EXTRA_CFLAGS = -Itest -Icocoon-operator

# The assembler embeds the script, so the compiler does not list it as a dependency.
$(BUILD)/obj/vk-cocoon/provider/guest/linux.o: vk-cocoon/provider/guest/setup.sh
$(BUILD)/obj/vk-cocoon/runtime/command_calls.o: vk-cocoon/runtime/command.sh
$(BUILD)/obj/vk-cocoon/shutdown_unit.o: vk-cocoon/shutdown_unit.sh
$(BUILD)/obj/vk-cocoon/runtime/trust_file.o: vk-cocoon/runtime/trust.sh
$(BUILD)/obj/vk-cocoon/credentials/proxy_process.o: vk-cocoon/credentials/haproxy.cfg
$(BUILD)/obj/kubectl-cocoon/commands/sandbox_spec.o: python/cocoon_sandbox/sandbox.json
$(BUILD)/obj/cocoon-operator/requirements/crds.o: $(wildcard charts/cocoon/crds/*.yaml)

# Only this object knows the version: it is built anew when the commit changes, the others are not.
$(BUILD)/obj/libcocoon-common/base/version.o: EXTRA_CFLAGS = -Wconversion -DCC_VERSION='"$(VERSION)"' \
	-DCC_REVISION='"$(REVISION)"' -DCC_BUILD_TIME='"$(BUILD_TIME)"'
$(BUILD)/obj/libcocoon-common/base/version.o: $(BUILD)/version.stamp
$(BUILD)/obj/constant_version.o: libcocoon-common/base/version.c
	@mkdir -p $(@D)
	$(say) CC $<
	$(QUIET)$(LAUNCHER) $(CC) $(CPPFLAGS) $(CFLAGS) -MMD -MP -c -o $@ $<
$(BUILD)/version.stamp: FORCE
	@mkdir -p $(@D)
	@echo '$(VERSION) $(REVISION)' | cmp -s - $@ || echo '$(VERSION) $(REVISION)' > $@
.PHONY: FORCE
FORCE:

define archive
	@mkdir -p $(@D)
	$(say) AR $@
	@rm -f $@
	@ar rcsD $@ $^
endef
$(LIB): $(call objects,$(LIB_SOURCES)) $(LLHTTP_OBJECTS)
	$(archive)
$(TEST_LIB): $(call objects,$(filter-out %/base/version.c,$(LIB_SOURCES))) $(BUILD)/obj/constant_version.o $(LLHTTP_OBJECTS)
	$(archive)
$(OPERATOR_LIB): $(call objects,$(filter-out cocoon-operator/main.c,$(OPERATOR_SOURCES)))
	$(archive)
$(NODE_LIB): $(call objects,$(filter-out vk-cocoon/main.c,$(NODE_SOURCES)))
	$(archive)
$(PLUGIN_LIB): $(call objects,$(filter-out kubectl-cocoon/main.c,$(PLUGIN_SOURCES)))
	$(archive)
$(SUPPORT_LIB): $(call objects,$(SUPPORT_SOURCES))
	$(archive)
$(NODE_SUPPORT_LIB): $(call objects,$(NODE_SUPPORT_SOURCES))
	$(archive)

$(OPERATOR): $(BUILD)/obj/cocoon-operator/main.o $(OPERATOR_LIB) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)
$(NODE_AGENT): $(BUILD)/obj/vk-cocoon/main.o $(NODE_LIB) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)
$(PLUGIN): private LDLIBS := $(LIBARCHIVE) $(LDLIBS)
$(BUILD)/unit/plugin/% $(BUILD)/unit/fuzz/cp_% $(BUILD)/fuzz/cp_%: private LDLIBS := $(LIBARCHIVE) $(LDLIBS)
$(PLUGIN): $(BUILD)/obj/kubectl-cocoon/main.o $(PLUGIN_LIB) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)
$(COCOON_SIM): $(call objects,$(SIM_SOURCES) $(sort $(wildcard $(patsubst %,vk-cocoon/programs/qemu/%/*.c,host store cli)))) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -Wl,--wrap=print_json,--wrap=archive_export,--wrap=archive_import,--wrap=sync_path \
		-o $@ $^ -Wl,--as-needed $(LDLIBS)

# Not part of `all`, since the first build downloads a kernel.
BOOT_LAYER := $(BUILD)/boot-layer.tar
.PHONY: boot-layer
boot-layer: $(BOOT_LAYER) ## the kernel, initramfs and cocoon-guest that nodes add to plain container images
$(BOOT_LAYER): $(BUILD)/cocoon-guest hack/boot-layer hack/initramfs.py
	$(say) TAR $@
	$(QUIET)hack/boot-layer $< $@

# The TLS server alone, for bench_calls.
$(BUILD)/tls-bench: $(call objects,test/bench/tls_send.c) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(BUILD)/obj/test/network-policy/%.o: EXTRA_CFLAGS = -Itest
$(BUILD)/policy-verdicts: $(call objects,test/network-policy/verdicts.c test/support/policy_objects.c) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

CHECK_LIBS := $(shell pkg-config --libs check 2>/dev/null)

# The whole system in one process, on virtual time. The allocator and jansson are the larger part of a run, so the release
# build has an allocator that is quicker with small pieces, and jansson linked in.
SIMULATOR_LIBS := $(CHECK_LIBS) $(LDLIBS)
ifeq ($(VARIANT),release)
SIMULATOR_LIBS := -lmimalloc $(CHECK_LIBS) $(LDLIBS:-ljansson=-l:libjansson.a)
$(BUILD)/obj/test/sim/main.o: EXTRA_CFLAGS = -Itest -Itest/sim -Ivk-cocoon -Icocoon-operator -DCC_MIMALLOC
endif
$(SIMULATOR): $(call objects,$(SIMULATOR_SOURCES)) $(NODE_SUPPORT_LIB) $(OPERATOR_LIB) $(NODE_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -Wl,--wrap=swapcontext -o $@ $^ $(SIMULATOR_LIBS)

$(BUILD)/unit/operator/%: $(BUILD)/obj/test/unit/operator/%.o $(OPERATOR_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(CHECK_LIBS) $(LDLIBS)
$(BUILD)/unit/node/%: $(BUILD)/obj/test/unit/node/%.o $(NODE_SUPPORT_LIB) $(NODE_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(CHECK_LIBS) $(LDLIBS)
$(BUILD)/unit/plugin/%: $(BUILD)/obj/test/unit/plugin/%.o $(PLUGIN_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(CHECK_LIBS) $(LDLIBS)
$(BUILD)/unit/%: $(BUILD)/obj/test/unit/%.o $(SUPPORT_LIB) $(TEST_LIB)
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(CHECK_LIBS) $(LDLIBS)

# Fuzz targets come in two forms: unit/fuzz/x feeds the corpus in the tree to the target (any compiler), fuzz/x searches on.
FUZZ_SHARED := $(BUILD)/obj/test/fuzz/fuzz.o
FUZZ_DRIVER := $(BUILD)/obj/test/fuzz/driver.o $(FUZZ_SHARED)
define link_fuzz
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(CHECK_LIBS) $(LDLIBS)
endef
$(BUILD)/unit/fuzz/node_%: $(BUILD)/obj/test/fuzz/fuzz_node_%.o $(FUZZ_DRIVER) $(NODE_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/unit/fuzz/operator_%: $(BUILD)/obj/test/fuzz/fuzz_operator_%.o $(FUZZ_DRIVER) $(OPERATOR_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/unit/fuzz/cp_%: $(BUILD)/obj/test/fuzz/fuzz_cp_%.o $(FUZZ_DRIVER) $(PLUGIN_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/unit/fuzz/%: $(BUILD)/obj/test/fuzz/fuzz_%.o $(FUZZ_DRIVER) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/fuzz/node_%: $(BUILD)/obj/test/fuzz/fuzz_node_%.o $(FUZZ_SHARED) $(NODE_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/fuzz/operator_%: $(BUILD)/obj/test/fuzz/fuzz_operator_%.o $(FUZZ_SHARED) $(OPERATOR_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/fuzz/cp_%: $(BUILD)/obj/test/fuzz/fuzz_cp_%.o $(FUZZ_SHARED) $(PLUGIN_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/fuzz/%: $(BUILD)/obj/test/fuzz/fuzz_%.o $(FUZZ_SHARED) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
.SECONDARY:

# Programs with flags and libraries of their own bring their rules.
include $(sort $(wildcard vk-cocoon/programs/*/rules.mk))

# The tests that link the same libraries share a program, such as unit/node/all. ONLY links each file alone, so that it
# compiles no other test.
$(foreach folder,$(UNIT_FOLDERS),$(eval $(BUILD)/obj/test/unit/$(folder)/all.o: $(call objects,$(filter test/unit/$(folder)/%,$(UNIT_SOURCES)))))
fuzz_objects = $(1:%=$(BUILD)/obj/test/fuzz/fuzz_%.o)
$(foreach prefix,$(FUZZ_PREFIXES),$(eval $(call fuzz_objects,$(prefix)all): $(call fuzz_objects,$(filter $(prefix)%,$(FUZZ_NAMES)))))
$(call fuzz_objects,all): $(call fuzz_objects,$(filter-out $(FUZZ_PREFIXES:=%),$(FUZZ_NAMES)))
JOINED_TESTS := $(UNIT_FOLDERS:%=$(BUILD)/obj/test/unit/%/all.o) $(call fuzz_objects,all $(FUZZ_PREFIXES:=all))
$(JOINED_TESTS): hack/join-tests
	$(say) JOIN $@
	$(QUIET)CC='$(CC)' hack/join-tests $@ $(filter %.o,$^)

unit-build: $(UNIT_PROGRAMS)
	@$(MAKE) --no-print-directory -s $< $$(sed 's#^#$(BUILD)/unit/#' $(JOINED_TESTS:.o=.alone))

.PHONY: unit
unit: $(if $(ONLY),$(ONLY:%=$(BUILD)/unit/%),unit-build) ## the unit tests of one VARIANT, or ONLY=base/test_time
	@hack/run-unit $(BUILD) '$(ONLY)'

HEADER_LISTS := $(shell find $(BUILD)/obj -name '*.d' 2>/dev/null)
-include $(HEADER_LISTS)

# Objects for the libraries of the Debian 13 root are not linked with those of the machine, nor the other way round.
ifneq ($(filter-out clean down env help,$(or $(MAKECMDGOALS),all)),)
ifneq ($(IS_IN_ROOT),$(shell cat $(BUILD)/root.stamp 2>/dev/null))
$(shell mkdir -p $(BUILD) && echo $(IS_IN_ROOT) > $(BUILD)/root.stamp)
endif
endif
$(HEADER_LISTS:.d=.o) $(LLHTTP_OBJECTS): $(shell find $(BUILD)/root.stamp 2>/dev/null)

# --- the main job ------------------------------------------------------------------------------------------------------
.PHONY: deps demo demo-env demo-stop check lint valgrind install clean
deps:
	@hack/deps
.PHONY: up down env up-test
up: ## a lasting installation on this machine, with real VMs; IMAGE=name or archive, E2B=1, HOST_RUNTIME=cli, COCOON_DATA=directory (docs/reference/local.md)
	@$(if $(IS_IN_ROOT),,hack/preflight)
	@hack/deps up
	@PYTHONPATH=packaging python3 -B -m local up --build=$(BUILD)
down: ## hibernates its guests and stops it; DELETE_DATA=1 deletes them and all its data
	@PYTHONPATH=packaging python3 -B -m local down $(if $(DELETES_DATA),--delete="$$DELETE_DATA")
	@$(REMOVE_ROOT)
env: ## prints the variables for kubectl, the Python client and E2B's SDKs: eval "$$(make -s env)"
	@PYTHONPATH=packaging python3 -B -m local env
up-test: ## make up, make down and the manual's examples, in their own namespaces, as root; ONLY=stages limits it
	@test/run up $(ONLY)
.PHONY: first-machine
first-machine: ## make up, check and images as a user of a bare Debian 13 and of two other systems; needs root; ONLY=stages, RIG=folder keeps it
	@test/run first-machine $(ONLY)
demo: ## the main job on real servers, narrated; KEEP=1 leaves it running, VARIANT=asan
	@test/run demo
.PHONY: credentials-check
credentials-check: ## keys that hosts add to HTTPS requests, and the manual's recipes; needs root; ONLY=case limits it
	@test/run credentials $(ONLY)
.PHONY: kvm-check
kvm-check: ## cocoon-qemu on nested KVM, in an emulated host; this machine needs no KVM; ONLY=resources, snapshots, cpu-model, refused-cpu, nic, hardware, two-vcpus, upgrade, tracking or oracle
	@VARIANT=release test/run kvm $(ONLY)
demo-env: ## prints the variables for a shell that talks to it: eval "$$(make -s demo-env)"
	@hack/with-python python3 test/cluster/demo.py env
demo-stop: ## ends what `make demo KEEP=1` left
	@hack/with-python python3 test/cluster/demo.py stop

# --- tests -------------------------------------------------------------------------------------------------------------
.PHONY: quick
quick: deps ## the unit tests near your uncommitted changes, tree rules, a few simulator seeds; SINCE=commit
	@hack/quick
check: ## unit tests, tree rules, 20 simulator seeds, the demo and a real VM
	@hack/preflight check
	@hack/deps
	@hack/check
toolchains: deps ## the oldest libraries, and mbedTLS 3.6 and gcc 14 from conda-forge; ONLY=minimums, mbedtls or gcc
	@hack/check-toolchains $(ONLY)
check-release: ## all of CI, the other suites and the data of every release; it continues where it stopped
	@.ci/run release
.PHONY: check-release toolchains sim-check-sanitizers
lint: ## gcc and clang without warnings, clang-tidy, format, spelling, ruff, mypy, shellcheck, yields
	@hack/deps lint
	@hack/lint
valgrind: deps ## the unit tests under valgrind; PARTS=n: every n-th, chosen by BASE=seed
	@$(MAKE) --no-print-directory -j$(shell nproc) valgrind-build VARIANT=valgrind
	@hack/run-valgrind build/valgrind
valgrind-build: $(if $(filter valgrind,$(VARIANT)),$(shell PARTS=$(PARTS) BASE=$(BASE) hack/run-valgrind $(BUILD) --list))
.PHONY: valgrind-build
USUAL_BENCHES := bench,bench-calls
bench: ## each call beside its floor, and the daemons' own cost; BENCHES='bench*' runs all benches
	@VARIANT=release test/run '$(or $(BENCHES),$(USUAL_BENCHES))'
sim: ## SEEDS random runs of the whole system under faults, on all cores; FIRST=seed, VARIANT=asan
	@$(MAKE) --no-print-directory -j$(shell nproc) $(SIMULATOR)
	@$(SIMULATOR) --runs $(or $(SEEDS),500) $(if $(FIRST),--first $(FIRST))
sim-check: ## what CI runs of it: 170 fixed seeds and a sample of crash points; BASE=seed
	@$(MAKE) --no-print-directory -j$(shell nproc) build/release/sim VARIANT=release
	@test/sim/check build/release/sim
sim-check-sanitizers: ## the simulator's self-test and 10 fixed seeds under the sanitizers; BASE=seed
	@$(MAKE) --no-print-directory -j$(shell nproc) build/asan/sim VARIANT=asan
	@test/sim/check build/asan/sim sanitizers
sim-crash-points: ## every call of every scripted scenario, failed in every way
	@$(MAKE) --no-print-directory -j$(shell nproc) $(SIMULATOR)
	@$(SIMULATOR) --crash-points $(or $(ONLY),all)
sim-determinism: ## SEEDS seeds twice each: the timelines must be the same to the byte
	@$(MAKE) --no-print-directory -j$(shell nproc) $(SIMULATOR)
	@test/sim/determinism $(SIMULATOR) $(or $(SEEDS),200)
sim-conformance: ## the simulated API server against a real one: same operations, same answers; TRACE=1 prints them
	@$(MAKE) --no-print-directory -j$(shell nproc) $(SIMULATOR)
	@hack/kube build > /dev/null
	@test/sim/conformance $(SIMULATOR) $(if $(TRACE),--trace)
sim-mutants: ## builds deliberate faults into the daemons; the simulator must catch each one. ONLY=name limits it
	@test/mutants/run $(ONLY)
sim-mutants-check: ## every mutant's text still applies; none is compiled or run. ONLY=name limits it
	@test/mutants/run --check $(ONLY)
sim-mutants-sample: ## SAMPLE mutants (12), chosen by BASE=seed
	@test/mutants/run --sample $(or $(SAMPLE),12) --seed $(or $(BASE),1)
.PHONY: sim sim-check sim-conformance sim-crash-points sim-determinism sim-mutants sim-mutants-check sim-mutants-sample
.PHONY: bench format unit-build
format: ## formats every C file
	@git ls-files '*.c' '*.h' | xargs clang-format-22 -i
# Every source compiled, nothing linked: for the warnings of another compiler.
objects: $(call objects,$(foreach sources,$(filter %_SOURCES,$(.VARIABLES)),$($(sources))) $(wildcard test/fuzz/*.c))
.PHONY: objects
fuzz: ## libFuzzer on every parser, FUZZ_S seconds each; ONLY=names limits it
	@hack/deps lint
	@$(MAKE) --no-print-directory -j$(shell nproc) VARIANT=fuzz BUILD=build/fuzz fuzz-build
	@hack/fuzz build/fuzz $(or $(FUZZ_S),20) $(ONLY)
fuzz-build: $(if $(ONLY),$(ONLY:%=$(BUILD)/fuzz/%),$(FUZZERS))
.PHONY: fuzz fuzz-build

images: ## both container images into build/images, without a Docker daemon
	@hack/deps image
	@$(MAKE) --no-print-directory -j$(shell nproc) all boot-layer VARIANT=release
	@hack/image build/images
host-image: ## the image with which the chart prepares hosts; HOST_RUNTIME=cli chooses the cocoon CLI instead of cocoon-qemu
	@hack/deps image
	@$(MAKE) --no-print-directory -j$(shell nproc) build/release/cocoon-host build/release/cocoon-launcher build/release/cocoon-qemu-static VARIANT=release
	@hack/image build/images cocoon-host
e2b-image: ## the image of the server for E2B's SDKs, into build/images
	@hack/deps image
	@hack/image build/images cocoon-e2b
interpreter-image: ## builds the image for run_code with sudo, and loads it into your cluster's registry as code-interpreter
	@hack/deps up
	@$(MAKE) --no-print-directory -j$(shell nproc) $(PLUGIN)
	@layout=$$($(if $(filter 0,$(shell id -u)),,sudo) hack/default-image interpreter) && $(PLUGIN) image load --shared "$$layout" code-interpreter
release: ## the four images, the chart, the kubectl plugin, the client's wheel and their checksums, into build/dist
	@hack/deps image
	@$(MAKE) --no-print-directory -j$(shell nproc) all boot-layer VARIANT=release
	@hack/release
.PHONY: images host-image e2b-image interpreter-image release

# --- installation ------------------------------------------------------------------------------------------------------
install: all ## into DESTDIR and PREFIX: programs, the boot layer, man pages, completions, the systemd unit, the CRDs
	install -D -m 755 -t $(DESTDIR)$(PREFIX)/bin $(OPERATOR) $(NODE_AGENT) $(PLUGIN) packaging/completions/kubectl_complete-cocoon
	install -D -m 755 -t $(DESTDIR)$(PREFIX)/bin $(BUILD)/cocoon-image $(BUILD)/cocoon-qemu
	[ ! -e $(GUEST_PROGRAM) ] || install -m 755 -t $(DESTDIR)$(PREFIX)/bin $(GUEST_PROGRAM)
	@if $(MAKE) --no-print-directory boot-layer; then install -v -D -m 644 -t $(DESTDIR)$(PREFIX)/share/cocoon $(BOOT_LAYER); \
	else echo "warning: no boot layer was installed; without one, this host boots only images with their own kernel" >&2; fi
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/man/man1 packaging/man/*.1
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/man/man8 packaging/man/*.8
	install -D -m 644 packaging/completions/kubectl-cocoon.bash \
		$(DESTDIR)$(PREFIX)/share/bash-completion/completions/kubectl-cocoon
	install -D -m 644 packaging/completions/kubectl-cocoon.zsh \
		$(DESTDIR)$(PREFIX)/share/zsh/site-functions/_kubectl-cocoon
	@mkdir -p $(DESTDIR)$(PREFIX)/lib/systemd/system
	sed 's#/usr/local/bin#$(PREFIX)/bin#' packaging/vk-cocoon.service > \
		$(DESTDIR)$(PREFIX)/lib/systemd/system/vk-cocoon.service
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/cocoon/crds charts/cocoon/crds/*.yaml
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/cocoon LICENSE packaging/vk-cocoon.env.example
.PHONY: install-plugin
install-plugin: $(filter images,$(MAKECMDGOALS)) ## the kubectl plugin, into PREFIX, the active Python environment or ~/.local
	@$(MAKE) --no-print-directory -j$(shell nproc) $(PLUGIN)
	install -D -m 755 -t "$(DESTDIR)$(PLUGIN_PREFIX)/bin" $(PLUGIN) packaging/completions/kubectl_complete-cocoon
	@command -v kubectl-cocoon > /dev/null || echo "warning: add $(PLUGIN_PREFIX)/bin to your PATH" >&2
clean: ## removes build/
	rm -rf build
help: ## the targets that most people need
	@hack/help
endif
