# Replaces the Makefile's rules when a goal belongs in the Debian 13 root. Each goal is made in turn, inside or outside.
.NOTPARALLEL:
.PHONY: $(MAKECMDGOALS)
DATA    = "$$(hack/in-root --data)"
# The data's path is resolved first, because a symbolic link in it may not exist in the root.
IN_ROOT = hack/in-root --always make COCOON_DATA=$(DATA)

$(filter-out $(ROOT_GOALS),$(MAKECMDGOALS)):
	@$(MAKE) --no-print-directory $@
# A new root has no compiler, and goals such as `unit` install nothing.
$(filter-out up down env install-plugin,$(ROOT_GOALS)):
	@hack/in-root --always hack/deps $(if $(filter interpreter-image,$@),up) >&2
	@$(IN_ROOT) $@

ifneq ($(filter up,$(ROOT_GOALS)),)
up:
	@hack/preflight up-in-root
	@$(IN_ROOT) up
endif

ifneq ($(filter down env,$(ROOT_GOALS)),)
down:
	@if [ -e $(DATA)/cocoon-local.json ]; then $(IN_ROOT) down; \
	else echo $(DATA) "has no installation. If yours is elsewhere, set COCOON_DATA."; fi
	@$(REMOVE_ROOT)
# The installation's Python runs outside the root, so this needs no sudo.
env:
	@[ -e $(DATA)/client/bin/python3 ] || { echo "make env:" $(DATA) "has no installation; run make up" >&2; exit 1; }
	@PYTHONPATH=packaging $(DATA)/client/bin/python3 -B -m local env
endif

ifneq ($(filter install-plugin,$(ROOT_GOALS)),)
install-plugin:
	@hack/in-root --always sh -ec 'hack/deps up; make -j$$(nproc) TOLERANT=hack/tolerate-warnings VARIANT=release build/release/kubectl-cocoon \
		build/release/cocoon-launcher; BUILD=build/release hack/plugin-archive build/release/kubectl-cocoon.tar.gz'
	mkdir -p "$(DESTDIR)$(PLUGIN_PREFIX)/bin" "$(DESTDIR)$(PLUGIN_PREFIX)/lib"
	tar -xzf build/release/kubectl-cocoon.tar.gz -C "$(DESTDIR)$(PLUGIN_PREFIX)/lib"
	ln -sf ../lib/kubectl-cocoon/bin/kubectl-cocoon ../lib/kubectl-cocoon/bin/kubectl_complete-cocoon "$(DESTDIR)$(PLUGIN_PREFIX)/bin"
	@command -v kubectl-cocoon > /dev/null || echo "warning: add $(PLUGIN_PREFIX)/bin to your PATH" >&2
endif
