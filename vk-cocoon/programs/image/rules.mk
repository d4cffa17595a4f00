IMAGE_SOURCES := $(sort $(wildcard vk-cocoon/programs/image/*.c))
COCOON_IMAGE  := $(BUILD)/cocoon-image
IMAGE_LIB     := $(BUILD)/libimage.a

IMAGE_SUPPORT_SOURCES := test/support/image/fixture.c
IMAGE_TEST_INPUTS     := $(call objects,$(IMAGE_SUPPORT_SOURCES)) $(IMAGE_LIB) $(TEST_LIB)

all: $(COCOON_IMAGE)

$(BUILD)/obj/vk-cocoon/programs/image/%.o: EXTRA_CFLAGS = -Wconversion
$(BUILD)/obj/test/unit/image/%.o: EXTRA_CFLAGS = -Itest -Ivk-cocoon/programs/image
$(BUILD)/obj/test/support/image/%.o: EXTRA_CFLAGS = -Itest -Ivk-cocoon/programs/image
$(BUILD)/obj/test/fuzz/fuzz_image_%.o: EXTRA_CFLAGS = -Itest -Ivk-cocoon/programs/image

define link_image
	@mkdir -p $(@D)
	$(say) LINK $@
	$(QUIET)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LIBARCHIVE) $(1) -Wl,--as-needed $(LDLIBS)
endef
$(IMAGE_LIB): $(call objects,$(filter-out vk-cocoon/programs/image/main.c,$(IMAGE_SOURCES)))
	$(archive)
$(COCOON_IMAGE): $(BUILD)/obj/vk-cocoon/programs/image/main.o $(IMAGE_LIB) $(LIB)
	$(call link_image)
$(BUILD)/unit/image/%: $(BUILD)/obj/test/unit/image/%.o $(call objects,test/support/runner.c) $(IMAGE_TEST_INPUTS)
	$(call link_image,$(CHECK_LIBS))
$(BUILD)/unit/fuzz/image_%: $(BUILD)/obj/test/fuzz/fuzz_image_%.o $(FUZZ_DRIVER) $(IMAGE_TEST_INPUTS)
	$(call link_image,$(CHECK_LIBS))
$(BUILD)/fuzz/image_%: $(BUILD)/obj/test/fuzz/fuzz_image_%.o $(FUZZ_SHARED) $(IMAGE_TEST_INPUTS)
	$(call link_image,$(CHECK_LIBS))
