REMAP_SOURCE := vk-cocoon/programs/qemu/remap/library.c
REMAP_LIBRARY := $(BUILD)/obj/vk-cocoon/programs/qemu/remap/library
QEMU_SOURCES := $(filter-out $(REMAP_SOURCE),$(sort $(wildcard vk-cocoon/programs/qemu/*.c vk-cocoon/programs/qemu/*/*.c)))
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
# The library that is preloaded into QEMU, as an array in cocoon-qemu. QEMU has no sanitizer's runtime, so it takes no CFLAGS.
$(REMAP_LIBRARY).so: $(REMAP_SOURCE) vk-cocoon/programs/qemu/remap/protocol.h libcocoon-common/meta/qemu_layout.h
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(TOLERANT) $(CC) -std=gnu23 -D_GNU_SOURCE $(WARNINGS) -Wconversion $(QEMU_INCLUDES) -Ilibcocoon-common -O2 -fstack-protector-strong -fPIC -shared -s \
		-Wl,-z,relro,-z,now,-z,defs -o $@ $<
$(REMAP_LIBRARY)-bytes.o: $(REMAP_LIBRARY).so
	$(say) EMBED $<
	$(QUIET){ echo 'const unsigned char remap_library[] = {'; od -An -v -tu1 $< | sed 's/[0-9][0-9]*/&,/g'; \
		echo '}; const unsigned long remap_library_bytes = sizeof remap_library;'; } | $(CC) -fPIE -x c -c -o $@ -
$(QEMU_LIB): $(REMAP_LIBRARY)-bytes.o $(call objects,$(filter-out vk-cocoon/programs/qemu/main.c,$(QEMU_SOURCES))) $(QEMU_SERIAL_OBJECTS)
	$(archive)
$(COCOON_QEMU): $(BUILD)/obj/vk-cocoon/programs/qemu/main.o $(QEMU_LIB) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ -Wl,--as-needed $(LDLIBS)

# For the host image, since hosts have none of our libraries. libcrypto refers to functions that need a shared glibc.
# Computing a digest calls none of them, so they are linked to abort.
QEMU_UNUSED_CALLS := dlopen getaddrinfo gethostbyname
ifeq ($(VARIANT) $(words $(filter /%,$(foreach name,c jansson crypto z,$(shell $(CC) -print-file-name=lib$(name).a 2>/dev/null)))),release 4)
all: $(COCOON_QEMU)-static
endif
$(COCOON_QEMU)-static: $(BUILD)/obj/vk-cocoon/programs/qemu/main.o $(QEMU_LIB) $(LIB)
	$(say) LINK $@
	$(QUIET)$(CC) -static-pie -s -pthread -Wl,--gc-sections,-z,relro,-z,now -o $@ $^ \
		$(foreach name,$(QEMU_UNUSED_CALLS),-Wl,--wrap=$(name),--defsym=__wrap_$(name)=abort) \
		$(shell pkg-config --static --libs jansson libcrypto zlib) -lm

$(BUILD)/obj/test/unit/qemu/%.o: EXTRA_CFLAGS = -Itest $(QEMU_INCLUDES)
$(BUILD)/unit/qemu/%: $(BUILD)/obj/test/unit/qemu/%.o $(QEMU_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(CHECK_LIBS) $(LDLIBS)
$(BUILD)/obj/test/fuzz/fuzz_qemu_%.o: EXTRA_CFLAGS = -Itest $(QEMU_INCLUDES)
$(BUILD)/unit/fuzz/qemu_%: $(BUILD)/obj/test/fuzz/fuzz_qemu_%.o $(FUZZ_DRIVER) $(QEMU_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
$(BUILD)/fuzz/qemu_%: $(BUILD)/obj/test/fuzz/fuzz_qemu_%.o $(FUZZ_SHARED) $(QEMU_LIB) $(SUPPORT_LIB) $(TEST_LIB)
	$(link_fuzz)
