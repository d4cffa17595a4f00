# cocoon-guest runs in images that have no libraries, so it is the same static program in every variant. Its tests link
# a second set of objects, with the variant's flags.
GUEST_SOURCES := $(sort $(wildcard vk-cocoon/programs/guest/*.c vk-cocoon/programs/guest/*/*.c))
GUEST_PROGRAM := $(BUILD)/cocoon-guest
GUEST_LIB     := $(BUILD)/libguest.a
GUEST_CFLAGS  := -std=gnu23 -D_GNU_SOURCE -Ivk-cocoon/programs/guest $(WARNINGS) -Wconversion -O2 \
	-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3 -fstack-protector-strong -fPIE

# Some distributions have no static libraries. The daemons still build there.
ifeq ($(words $(filter /%,$(foreach name,libc.a libjansson.a,$(shell $(CC) -print-file-name=$(name) 2>/dev/null)))),2)
all: $(GUEST_PROGRAM)
endif

$(BUILD)/obj/static/%.o: %.c
	@mkdir -p $(@D)
	$(say) CC $<
	$(QUIET)$(LAUNCHER) $(CC) $(GUEST_CFLAGS) -MMD -MP -c -o $@ $<
$(GUEST_PROGRAM): $(GUEST_SOURCES:%.c=$(BUILD)/obj/static/%.o)
	$(say) LINK $@
	$(QUIET)$(CC) -static -s -Wl,--gc-sections,-z,relro,-z,now -o $@ $^ -ljansson

$(BUILD)/obj/vk-cocoon/programs/guest/%.o: EXTRA_CFLAGS = -Wconversion -Ivk-cocoon/programs/guest
$(BUILD)/obj/test/unit/guest/%.o: EXTRA_CFLAGS = -Itest -Ivk-cocoon/programs/guest
$(BUILD)/obj/test/fuzz/fuzz_guest_%.o: EXTRA_CFLAGS = -Itest -Ivk-cocoon/programs/guest
$(GUEST_LIB): $(call objects,$(filter-out vk-cocoon/programs/guest/main.c,$(GUEST_SOURCES)))
	$(archive)
$(BUILD)/unit/guest/%: $(BUILD)/obj/test/unit/guest/%.o $(GUEST_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/unit/fuzz/guest_%: $(BUILD)/obj/test/fuzz/fuzz_guest_%.o $(FUZZ_DRIVER) $(GUEST_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/fuzz/guest_%: $(BUILD)/obj/test/fuzz/fuzz_guest_%.o $(FUZZ_SHARED) $(GUEST_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
