"""test/run workloads: Docker, systemd, PostgreSQL, rclone and more in real guests, through the Python client.

The hosts enforce network rules, and the guests reach nothing but the lab's servers."""
import contextlib
import os
import pathlib
import sys
import time
import traceback

os.environ.setdefault("PATIENCE", "600")  # an emulated guest takes minutes to start Docker
REPO = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(REPO / name) for name in ("python", "test/cluster", "test/integration", "test/local")]
import documented  # noqa: E402
import lab_bucket  # noqa: E402
import plain_images  # noqa: E402
import workload_image  # noqa: E402
from cases import PATIENCE, expect, expect_in, run_suite  # noqa: E402
from client_cases import Tenant, prepare  # noqa: E402
from cluster import enter_namespace, http_get, wait  # noqa: E402
from cocoon_sandbox import create  # noqa: E402
from network_lab import get_router  # noqa: E402
from oci_layout import push  # noqa: E402
from qemu_node import Lab  # noqa: E402
from tenants import install_roles  # noqa: E402

POOL, MIB = "workloads", 1 << 20
LISTED, UNLISTED, BUCKET = "203.0.113.10", "203.0.113.11", ("203.0.113.12", 9000)
ZONE = {"listed.example.com": [LISTED], "unlisted.example.com": [UNLISTED], "s3.example.com": [BUCKET[0]]}
EGRESS = {"domains": [{"name": "listed.example.com", "ports": [80]}, {"name": "s3.example.com", "ports": [BUCKET[1]]}]}


class Cluster(Lab):
    """The cases share two hosts, so that each converts the large image once."""

    def start_daemons(self):
        super().start_daemons()
        install_roles(self)
        self.dns.zone.update(ZONE)
        self.images = {}
        for _ in range(2):
            self.add_node(VK_NODE_POOL=POOL)


def use_host(case, number):
    case.kubectl("cordon", case.nodes[1 - number].name)
    case.kubectl("uncordon", case.nodes[number].name)


@contextlib.contextmanager
def booted(case, name="workloads", command=None, env=None, mount_paths=()):
    cluster, case.nodes = case.cluster, case.cluster.nodes
    if name not in cluster.images:
        layout = workload_image.layout() if name == "workloads" else plain_images.busybox(cluster.dir / name)
        cluster.images[name] = push(layout, f"{cluster.oci_registry}/{name}:latest")
    use_host(case, 0)
    spec = {"nodePool": POOL, "hibernatePolicy": "release", "egress": EGRESS}
    spec |= {"agent": {"command": ["sh", "-ec", command]}} if command else {}
    for path in mount_paths:
        spec["agent"].setdefault("mounts", []).append({"image": cluster.images[name], "mountPath": path, "subPath": "etc"})
    with create(cluster.images[name], cpu=1, memory="1Gi", spec=spec, env=env, timeout=3 * PATIENCE,
                **Tenant(case).access) as box:
        yield box


def sh(box, script):
    result = box.run(["sh", "-ec", script], timeout=2 * PATIENCE)
    expect(f"exit code of {script!r}, which printed {(result.stdout + result.stderr)[-2000:]}", result.exit_code, 0)
    return result.text.strip()


def until(box, script):
    wait(script, PATIENCE, lambda: sh(box, script) or True, 3)


def pod_of(case, box):
    return case.pods(box.name)[f"{box.name}-0"]


def set_command(case, box, script):
    case.edit(box.name, agent={"command": ["sh", "-ec", script]})


def await_log(case, box, text):
    wait(f"{text!r} in the log", PATIENCE, lambda: text in case.kubectl("logs", f"{box.name}-0"), 3)


def move(case, box):
    box.pause(timeout=3 * PATIENCE)
    use_host(case, 1)
    box.resume(timeout=3 * PATIENCE)
    expect("the host", pod_of(case, box)["spec"]["nodeName"], case.nodes[1].name)


# --- Docker and a bucket --------------------------------------------------------------------------------------------
# Under emulation, dockerd would give up on a containerd of its own, for which it waits only 15 s.
DOCKERD = "containerd & until ctr version >/dev/null 2>&1; do sleep 3; done; exec dockerd"
BUILD_CONTEXT = """mkdir -p /context/bin; cd /context; cp /bin/busybox bin
printf '#!/bin/sh\\necho; wget -qO- http://back/\\n' >ask; chmod 755 ask
cat >Dockerfile <<'END'
FROM scratch
COPY bin /bin
COPY ask /www/cgi-bin/ask
RUN ["/bin/busybox", "--install", "-s", "/bin"]
END
"""
CONTAINERS = """docker network create shop
docker run -d --name back --network shop app sh -c 'cd /dev/shm; cat /proc/sys/kernel/random/uuid >index.html; httpd -f'
docker run -d --name front --network shop -p 8080:80 app httpd -f -h /www
docker run -d --name plain app sleep 99999
ip rule add from 172.17.0.0/16 lookup 7; ip route add 192.0.2.0/24 dev docker0 table 7"""
DOCKER_STATE = """cat /proc/sys/kernel/random/boot_id
for pid in $(pidof dockerd busybox httpd sleep | tr ' ' '\\n' | sort); do cut -d ' ' -f 1,2,22 /proc/$pid/stat; done
ip rule; ip -4 route show table all | grep -v eth0; ip -br link | grep -v eth0; iptables -S; iptables -t nat -S"""


def page_of(case, box):
    """From outside the host, through the published port. The front container asks the back one by its name."""
    url = f"http://{pod_of(case, box)['status']['podIP']}:8080/cgi-bin/ask"
    return wait(url, PATIENCE, lambda: http_get(url).strip(), 1)


def expect_domain_list(case, box):
    script = f"""wget -qO- http://listed.example.com/; echo
        for host in unlisted.example.com {UNLISTED}; do timeout 10 wget -qO- http://$host/ || echo denied; done"""
    expect("the unlisted server runs", get_router().reaches(UNLISTED, 80, timeout=PATIENCE), True)
    for container in ("front", "plain"):
        result = box.run(["docker", "exec", container, "sh", "-c", script], timeout=PATIENCE)
        expect(f"responses in {container}, with {result.stderr}", result.text.split(), ["hello", "denied", "denied"])
    expect("the unlisted name has left the host", "unlisted.example.com" in case.cluster.dns.names, False)


def docker_moves_and_forks(case):
    with booted(case, command=DOCKERD) as box:
        await_log(case, box, "API listen on")
        expect("the storage driver", sh(box, "docker info --format '{{.Driver}}'"), "overlay2")
        sh(box, BUILD_CONTEXT + "docker build -t app .")
        sh(box, CONTAINERS)
        page, state = page_of(case, box), sh(box, DOCKER_STATE)
        expect_in("the rules", "--dport 8080 -j DNAT", state)
        expect_domain_list(case, box)
        move(case, box)
        with box.fork(timeout=3 * PATIENCE) as fork:
            for copy in (box, fork):
                expect("the page", page_of(case, copy), page)
                expect("processes, links, routes and rules", sh(copy, DOCKER_STATE), state)
                expect_domain_list(case, copy)
            expect("a new container", sh(fork, "docker run --rm --network shop app wget -qO- http://back/"), page)
        expect("losses", case.losses(), {})


def bucket_stays_mounted(case):
    bucket = lab_bucket.serve_bucket(case.cluster.internet, BUCKET)
    case.stack.callback(bucket.shutdown)
    bucket.objects["input"] = b"first"
    env = {"BUCKET": lab_bucket.NAME, "AWS_ACCESS_KEY_ID": lab_bucket.KEY_ID, "AWS_SECRET_ACCESS_KEY": "unchecked",
           "RCLONE_S3_PROVIDER": "Other", "RCLONE_S3_ENDPOINT": f"http://s3.example.com:{BUCKET[1]}"}

    def write(copy, name):
        sh(copy, f"printf {name} >/mnt/shared/{name}")
        wait(f"{name} in the bucket", PATIENCE, lambda: bucket.objects.get(name) == name.encode())

    with booted(case, env=env) as box:
        sh(box, documented.block("docs/sets.md", "rclone mount"))
        expect("an object", sh(box, "cat /mnt/shared/input"), "first")
        write(box, "before")
        process = sh(box, "pidof rclone")
        move(case, box)
        bucket.objects["later"] = b"second"
        until(box, '[ "$(cat /mnt/shared/later)" = second ]')
        with box.fork(timeout=3 * PATIENCE) as fork:
            write(box, "source")
            write(fork, "fork")
            for copy in (box, fork):
                until(copy, '[ "$(cd /mnt/shared; cat before source fork)" = beforesourcefork ]')
                expect("rclone's process", sh(copy, "pidof rclone"), process)


# --- The pod's command ----------------------------------------------------------------------------------------------
SYSTEMD = """systemctl -q disable docker.service containerd.service postgresql.service
cat >/etc/systemd/system/app.service <<'END'
[Service]
ExecStart=sleep 99999
ExecStop=touch /stopped
END
exec /sbin/init"""
RUNIT = """cd /etc/runit; printf '#!/bin/sh\\n' | tee 1 >2; echo 'touch /stage2; exec sleep 99999' >>2
chmod 755 1 2; exec runit"""
POSTGRES = ("install -d -o postgres /run/postgresql;"
            "exec setpriv --reuid postgres --regid postgres --init-groups /usr/lib/postgresql/17/bin/postgres"
            " -c config_file=/etc/postgresql/17/main/postgresql.conf")


def systemd_is_process_1(case):
    with booted(case, command=SYSTEMD, mount_paths=("/data", "/tmp/data")) as box:
        until(box, "systemctl is-active multi-user.target")
        sh(box, "systemd-run --wait -q cmp /data/passwd /tmp/data/passwd")
        expect("failed units", sh(box, "systemctl --failed --no-legend"), "")
        sh(box, "systemctl start app")
        unit = sh(box, "systemctl show -p MainPID -p InvocationID app")
        sh(box, "systemctl start docker;" + BUILD_CONTEXT + "tar -c bin | docker import - app")
        expect("a container's limit", sh(box, "docker run --rm -m 64m app busybox cat /sys/fs/cgroup/memory.max"),
               str(64 * MIB))
        machine_id = sh(box, "systemctl stop docker containerd; cat /etc/machine-id")
        with box.fork(timeout=3 * PATIENCE) as fork:
            expect("the fork's unit", sh(fork, "systemctl show -p MainPID -p InvocationID app"), unit)
            expect("the fork has its source's machine id", sh(fork, "cat /etc/machine-id") == machine_id, False)
            expect("its network", sh(fork, "busybox wget -qO- http://listed.example.com/"), "hello")
        set_command(case, box, RUNIT)
        wait("runit", PATIENCE, lambda: case.kubectl("exec", f"{box.name}-0", "--", "ls", "/stage2"), 3)
        sh(box, "[ -e /stopped ]; mountpoint /var/lib/docker; grep -x runit /proc/1/comm")


def postgres_stops_cleanly(case):
    with booted(case, command=POSTGRES) as box:
        await_log(case, box, "ready to accept connections")
        expect("its volume", sh(box, "findmnt -no FSTYPE /var/lib/postgresql"), "ext4")
        box.start(["psql", "-c", "select pg_sleep(99999)"], user="postgres", cwd="/")
        until(box, "pgrep -f 'postgres:.*SELEC[T]'")
        set_command(case, box, "echo from the command >/proc/1/fd/1; exec sleep 99999")
        await_log(case, box, "from the command")
        state = sh(box, "/usr/lib/postgresql/17/bin/pg_controldata /var/lib/postgresql/17/main | grep 'cluster state'")
        expect("the state", state.partition(":")[2].strip(), "shut down")


# --- What programs need from the kernel -----------------------------------------------------------------------------
NOBODY = "setpriv --reuid 65534 --regid 65534 --clear-groups"
WATCHES = """mkdir /dev/shm/tree; python3 -c 'import ctypes, os
libc = ctypes.CDLL(None); fd = libc.inotify_init(); paths = [b"/dev/shm/tree/%d" % n for n in range(16000)]
print(sum(os.mkdir(path) or libc.inotify_add_watch(fd, path, 2) > 0 for path in paths))'"""
WIREGUARD = """cd /tmp; umask 77; for end in 1 2; do wg genkey >key$end; done
for end in 1 2; do
    ip netns add $end; ip link add wg$end type wireguard
    wg set wg$end private-key key$end listen-port 500$end \\
        peer $(wg pubkey <key$((3 - end))) allowed-ips 192.0.2.0/24 endpoint 127.0.0.1:500$((3 - end))
    ip link set wg$end netns $end; ip -n $end address add 192.0.2.$end/24 dev wg$end; ip -n $end link set wg$end up
done
ip netns exec 1 busybox ping -c 1 -W 60 192.0.2.2 | grep -o '1 packets received'"""
ENCRYPTED_XFS = """truncate -s 320M /disk; head -c 32 /dev/urandom >/key
cryptsetup open --type plain --cipher aes-xts-plain64 --key-size 256 --key-file /key /disk secret
mkfs.xfs -q /dev/mapper/secret; mount /dev/mapper/secret /mnt; findmnt -no FSTYPE /mnt; umount /mnt"""
NETEM = """unshare -n sh -ec 'ip link set lo up; tc qdisc add dev lo root netem loss 100%
busybox ping -c 1 -W 1 127.0.0.1 | grep -o "100% packet loss"'"""
BINFMT = """mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
echo :note:E::note::/bin/cat: >/proc/sys/fs/binfmt_misc/register
echo interpreted >/a.note; chmod 755 /a.note; /a.note"""
PODMAN = BUILD_CONTEXT + """podman build -q -t app . >&2; podman info --format '{{.Store.GraphDriverName}}'
podman run --rm app wget -qO- http://listed.example.com/"""
PROGRAMS = {
    "a TUN interface": ("ip tuntap add tun7 mode tun; ls /sys/class/net | grep tun", "tun7"),
    "16,000 inotify watches": (WATCHES, "16000"),
    "the image's own modprobe": (f"{workload_image.MODPROBE} vxlan; ls /sys/module | grep -x vxlan", "vxlan"),
    "WireGuard": (WIREGUARD, "1 packets received"),
    "XFS on dm-crypt on a loop device": (ENCRYPTED_XFS, "xfs"),
    "tc netem": (NETEM, "100% packet loss"),
    "binfmt_misc": (BINFMT, "interpreted"),
    "bubblewrap as a user": (f"cd /; {NOBODY} bwrap --unshare-all --ro-bind / / --proc /proc sh -c 'echo $$'", "2"),
    "strace": ("strace -e trace=chdir sh -c 'cd /tmp' 2>&1 | grep -o 'chdir(./tmp.)'", 'chdir("/tmp")'),
    "Podman": (PODMAN, "overlay\nhello"),
}


def programs_get_their_kernel_features(case):
    failed = []
    with booted(case) as box:
        for name, (script, output) in PROGRAMS.items():
            began = time.monotonic()
            try:
                expect(name, sh(box, script), output)
                print(f"     {name} ({time.monotonic() - began:.0f} s)", flush=True)
            except Exception:
                traceback.print_exc()
                failed.append(name)
    expect("programs that failed", failed, [])


def deleted_file_is_gone(case):
    def sizes_mib():
        """Of the next snapshot, and of the disk that it restores."""
        box.pause(timeout=PATIENCE)
        manifest = case.cluster.manifest(case.vm_name(f"{box.name}-0"), "hibernate")[0]
        box.resume(timeout=PATIENCE)
        return sum(layer["size"] for layer in manifest["layers"]) // MIB, disk_mib()

    def disk_mib():
        node, record = case.vm_of(pod_of(case, box))
        files = (node.root / "run").rglob(f"{record['id']}/cow.*")
        return sum(file.stat().st_blocks for file in files if file.suffix in (".raw", ".qcow2", ".base")) * 512 // MIB

    with booted(case, "busybox") as box:
        before, write = sizes_mib(), "dd if=/dev/urandom of=/file bs=1M count=150; sync"
        sh(box, write)
        expect("the host's disk has the file", disk_mib() >= 150, True)
        sh(box, "rm /file")
        wait("the running guest's disk shrinks", PATIENCE, lambda: disk_mib() <= before[1] + 5, 1)
        sh(box, f"{write}; rm /file")
        after = sizes_mib()
        print(f"     snapshot and disk in MiB: {before} before, {after} after 150 MiB were written and deleted")
        expect("both grew by at most a tenth of that", max(after[0] - before[0], after[1] - before[1]) <= 15, True)


if __name__ == "__main__":
    workload_image.layout()  # may download, which the namespace cannot
    enter_namespace()
    sys.exit(run_suite([], alone=[deleted_file_is_gone, programs_get_their_kernel_features, postgres_stops_cleanly,
                                  docker_moves_and_forks, bucket_stays_mounted, systemd_is_process_1],
                       prepare=prepare, cluster_class=Cluster))
