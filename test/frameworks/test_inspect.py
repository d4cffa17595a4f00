"""Inspect's own checks of a sandbox provider, in a VM that the provider boots from an image."""
import asyncio
import itertools
import os
import shutil
from unittest import mock

import pytest
from cocoon_sandbox import _specs, aio, attach
from cocoon_sandbox.integrations.inspect_ai import CocoonConfig, CocoonEnvironment
from inspect_ai.util._sandbox import self_check

globals().update({name: check for name, check in vars(self_check).items() if name.startswith("test_")})

# Inspect excuses these for its own Docker provider too.
EXCUSED_FOR_ROOT = ("test_read_file_not_allowed", "test_write_text_file_without_permissions", "test_write_binary_file_without_permissions")


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    config = tmp_path_factory.mktemp("task") / "cocoon.yaml"
    config.write_text(f"image: {os.environ['GUEST_IMAGE']}\ncpu: 1\nmemory: 512Mi\n")
    environments = asyncio.run(CocoonEnvironment.sample_init("check", str(config), {}))
    # Without ps, the checks that a timeout leaves no process would pass in any case.
    box = attach(environments["default"].box.name)
    box.upload(shutil.which("busybox"), "/usr/local/bin/ps")
    assert "ps aux" in box.run(["ps", "aux"]).text
    yield environments["default"]
    asyncio.run(CocoonEnvironment.sample_cleanup("check", str(config), environments, False))


@pytest.fixture
def sandbox_env(request, environment):
    if request.node.originalname in EXCUSED_FOR_ROOT:
        request.applymarker(pytest.mark.xfail(reason="root ignores file modes", strict=True))
    return environment


async def test_samples_share_the_build_of_a_dockerfile(tmp_path):
    (tmp_path / "data").write_text("copied\n")
    (tmp_path / "Dockerfile").write_text(
        f"FROM {os.environ['GUEST_IMAGE']}\nWORKDIR /task\nCOPY data .\nRUN cat /proc/sys/kernel/random/uuid >> data\n"
        "RUN sleep 1000 & echo $! > pid\n")
    config = str(tmp_path / "Dockerfile")
    samples = await asyncio.gather(*(CocoonEnvironment.sample_init("check", config, {}) for _ in range(2)))
    try:
        first, second = [await sample["default"].read_file("data") for sample in samples]
        assert first.startswith("copied\n") and len(first.split()) == 2 and first == second
        assert not (await samples[0]["default"].exec(["sh", "-c", "kill -0 $(cat pid)"])).success
    finally:
        for sample in samples:
            await CocoonEnvironment.sample_cleanup("check", config, sample, False)


async def test_a_sample_gets_the_domain_list_and_its_build_does_not(tmp_path):
    config = tmp_path / "cocoon.yaml"
    for source, (field, egress) in itertools.product(("dockerfile: Dockerfile", "image: python", "pool: python"), (
            ("", []), ("domains:", []), ("domains: []", []), ("domains: [example.com]", [{"name": "example.com"}]), ("network: true", None))):
        config.write_text(f"{source}\n{field}\n")
        with mock.patch.object(aio, "create") as start, mock.patch.multiple(aio, build=mock.AsyncMock(), claim=start):
            await CocoonEnvironment.sample_init("check", str(config), {})
            assert all("domains" not in call.kwargs for call in aio.build.await_args_list)
        assert _specs.egress(start.await_args.kwargs["domains"]) == ({} if egress is None else {"egress": {"domains": egress}})
    with pytest.raises(ValueError, match="either `domains` or `network: true`"):
        await CocoonEnvironment.sample_init("check", CocoonConfig(pool="python", domains=(), network=True), {})


async def test_an_unclear_configuration_is_refused():
    for config in (None, CocoonConfig(), CocoonConfig(pool="python", image="python"), CocoonConfig(pool="python", cpu=2)):
        with pytest.raises(ValueError, match="either `pool`, or `image`"):
            await CocoonEnvironment.sample_init("check", config, {})
