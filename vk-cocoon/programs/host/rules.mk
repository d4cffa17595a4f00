HOST_SOURCES  := $(filter-out vk-cocoon/programs/host/launcher/%,$(sort $(wildcard vk-cocoon/programs/host/*.c vk-cocoon/programs/host/*/*.c)))
COCOON_HOST   := $(BUILD)/cocoon-host
HOST_LAUNCHER := $(BUILD)/cocoon-launcher

all: $(COCOON_HOST) $(if $(filter /%,$(shell $(CC) -print-file-name=libc.a 2>/dev/null)),$(HOST_LAUNCHER))
$(BUILD)/obj/vk-cocoon/programs/host/%.o: EXTRA_CFLAGS = -Wconversion -Ivk-cocoon/programs/host -Ivk-cocoon
# Of the node agent's archive it uses only the probe of the kernel.
$(COCOON_HOST): $(call objects,$(HOST_SOURCES)) $(NODE_LIB) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ -Wl,--as-needed $(LDLIBS)
# It runs on any distribution, so it is static in every variant.
$(HOST_LAUNCHER): $(BUILD)/obj/static/vk-cocoon/programs/host/launcher/launcher.o
	$(say) LINK $@
	$(QUIET)$(CC) -static -s -o $@ $^
# The assembler embeds the script, so the compiler does not list it as a dependency.
$(BUILD)/obj/vk-cocoon/programs/host/network/filter.o: vk-cocoon/programs/host/network/filter.nft
