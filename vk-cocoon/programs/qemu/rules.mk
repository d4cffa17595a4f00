QEMU_SOURCES := $(sort $(wildcard vk-cocoon/programs/qemu/*.c vk-cocoon/programs/qemu/*/*.c))
COCOON_QEMU  := $(BUILD)/cocoon-qemu
QEMU_LIB     := $(BUILD)/libqemu.a
# Both ends of the serial transport are one source, compiled here with the host's flags.
QEMU_SERIAL_OBJECTS := $(BUILD)/obj/vk-cocoon/programs/qemu/serial/frame.o $(BUILD)/obj/vk-cocoon/programs/qemu/serial/mux.o
QEMU_INCLUDES := -Ivk-cocoon/programs/qemu -Ivk-cocoon/programs/guest

all: $(COCOON_QEMU)
$(BUILD)/obj/vk-cocoon/programs/qemu/%.o: EXTRA_CFLAGS = -Wconversion $(QEMU_INCLUDES)
$(QEMU_SERIAL_OBJECTS): $(BUILD)/obj/vk-cocoon/programs/qemu/%.o: vk-cocoon/programs/guest/%.c
	@mkdir -p $(@D)
	$(say) CC $<
	$(QUIET)$(LAUNCHER) $(CC) $(CPPFLAGS) $(CFLAGS) $(EXTRA_CFLAGS) -MMD -MP -c -o $@ $<
$(QEMU_LIB): $(call objects,$(filter-out vk-cocoon/programs/qemu/main.c,$(QEMU_SOURCES))) $(QEMU_SERIAL_OBJECTS)
	$(archive)
$(COCOON_QEMU): $(BUILD)/obj/vk-cocoon/programs/qemu/main.o $(QEMU_LIB) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ -Wl,--as-needed $(LDLIBS)

$(BUILD)/obj/test/fuzz/fuzz_qemu_%.o: EXTRA_CFLAGS = -Itest $(QEMU_INCLUDES)
$(BUILD)/unit/fuzz/qemu_%: $(BUILD)/obj/test/fuzz/fuzz_qemu_%.o $(FUZZ_DRIVER) $(QEMU_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/fuzz/qemu_%: $(BUILD)/obj/test/fuzz/fuzz_qemu_%.o $(FUZZ_SHARED) $(QEMU_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
