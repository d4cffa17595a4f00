QEMU_SOURCES := $(sort $(wildcard cocoon-qemu/*.c cocoon-qemu/*/*.c))
COCOON_QEMU  := $(BUILD)/cocoon-qemu
QEMU_LIB     := $(BUILD)/libqemu.a
# Both ends of the serial transport are one source, compiled here with the host's flags.
QEMU_SERIAL_OBJECTS := $(BUILD)/obj/cocoon-qemu/serial/frame.o $(BUILD)/obj/cocoon-qemu/serial/mux.o
QEMU_INCLUDES := -Icocoon-qemu -Icocoon-guest

all: $(COCOON_QEMU)
$(BUILD)/obj/cocoon-qemu/%.o: EXTRA_CFLAGS = -Wconversion $(QEMU_INCLUDES)
$(QEMU_SERIAL_OBJECTS): $(BUILD)/obj/cocoon-qemu/%.o: cocoon-guest/%.c
	@mkdir -p $(@D)
	$(say) CC $<
	$(QUIET)$(LAUNCHER) $(CC) $(CPPFLAGS) $(CFLAGS) $(EXTRA_CFLAGS) -MMD -MP -c -o $@ $<
$(QEMU_LIB): $(call objects,$(filter-out cocoon-qemu/main.c,$(QEMU_SOURCES))) $(QEMU_SERIAL_OBJECTS)
	$(archive)
$(COCOON_QEMU): $(BUILD)/obj/cocoon-qemu/main.o $(QEMU_LIB) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ -Wl,--as-needed $(LDLIBS)

$(BUILD)/obj/test/fuzz/fuzz_qemu_%.o: EXTRA_CFLAGS = -Itest $(QEMU_INCLUDES)
$(BUILD)/unit/fuzz/qemu_%: $(BUILD)/obj/test/fuzz/fuzz_qemu_%.o $(FUZZ_DRIVER) $(QEMU_LIB) $(SUPPORT_LIB) $(LIB)
	$(link_fuzz)
$(BUILD)/fuzz/qemu_%: $(BUILD)/obj/test/fuzz/fuzz_qemu_%.o $(FUZZ_SHARED) $(QEMU_LIB) $(SUPPORT_LIB) $(LIB)
	$(link_fuzz)
