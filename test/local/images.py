"""Stages with images other than the default one."""
from machine import REPO
from steps import PATIENCE, await_ready, contains, copy_default_image, ensure_up, scale_pool

from scenario import expect

NEED_OTHER_HOSTS = {"clone.yaml", "firecracker.yaml"}


def examples(m):
    """examples/ become Ready as they stand, with a stand-in for their image in the installation's registry"""
    applied = set()

    def apply(*names):
        applied.update(f"{name}.yaml" for name in names)
        m.shell("kubectl apply" + "".join(f" -f examples/{name}.yaml" for name in names))

    def delete(*sets):
        for name in sets:
            m.shell(f"""kubectl patch cocoonset {name} --type=merge -p '{{"spec": {{"snapshotPolicy": "never"}}}}'
                        kubectl delete cocoonset {name}""")

    ensure_up(m)
    scale_pool(m, 0)
    copy_default_image(m, 'docker://"$OCI_REGISTRY"/ubuntu:24.04')
    apply("minimal")
    await_ready(m, "minimal")
    apply("snapshots/snapshot", "snapshots/fork")
    await_ready(m, "fork")
    delete("minimal", "fork")
    for file, name in (("checkpoints", "durable"), ("credentials/api-key", "api-key"),
                       *((name, name) for name in ("locked-down", "release", "sandbox"))):
        apply(file)
        await_ready(m, name)
        delete(name)
    apply("team")
    await_ready(m, "team")
    apply("nap")
    m.shell(f"kubectl wait -f examples/nap.yaml --for=jsonpath={{.status.phase}}=Hibernated --timeout={PATIENCE}s")
    delete("team")
    apply("pools/ubuntu")
    m.shell(f"kubectl wait cocoonpool/ubuntu --for=condition=Ready --timeout={PATIENCE}s")
    m.shell("kubectl delete --ignore-not-found -R -f examples")
    files = {str(file.relative_to(REPO / "examples")) for file in (REPO / "examples").rglob("*.yaml")}
    expect("the examples that were not run", files - applied, NEED_OTHER_HOSTS)


def rebuilt(m):
    """IMAGE takes an archive, an image of Docker, or a pushed tag, and each new build of it reaches the pool"""
    layout, archive = m.folder / "layout", m.folder / "my app.tar"

    def build(version):
        m.run(f"""umoci config --image {layout}:app --config.env BUILD={version}; rm -f '{archive}'
                  skopeo copy oci:{layout}:app 'docker-archive:{archive}:app:dev'""")

    def expect_in_pool(image, version):
        m.run(f"make up IMAGE='{image}'")
        expect("the build in the pool", m.shell("kubectl cocoon claim python 2> /dev/null -- printenv BUILD"), version)

    ensure_up(m)
    scale_pool(m, 0)
    copy_default_image(m, f"oci:{layout}:app")
    contains(m.run("make up IMAGE=./absent.tar", fails=True), "an existing archive")
    contains(m.run("make up IMAGE=README.md", fails=True), "the pool is unchanged")
    build("1")
    expect_in_pool(archive, "1")
    m.shell(f"kubectl cocoon image load '{archive}' pushed:dev")
    expect_in_pool("pushed:dev", "1")
    build("2")
    scale_pool(m, 1)
    m.shell(f"kubectl wait cocoonpool/python --for=jsonpath={{.status.readyReplicas}}=1 --timeout={PATIENCE}s")
    m.shell(f"kubectl cocoon image load '{archive}' pushed:dev")
    expect_in_pool("pushed:dev", "2")
    scale_pool(m, 0)
    m.run("cat > /usr/local/sbin/docker; chmod +x /usr/local/sbin/docker", stdin=f"""#!/bin/sh
case "$*" in
    "image inspect -- app:dev") ;;
    "save -o "*" -- app:dev") cp '{archive}' "$3" ;;
    *) echo "Error: No such image" >&2; exit 1
esac
""")
    expect_in_pool("app:dev", "2")
    archive.unlink()  # so that `docker save` fails
    contains(m.run("make up IMAGE=app:dev", fails=True), "the pool is unchanged")
    m.run("rm /usr/local/sbin/docker; make up IMAGE=default")
