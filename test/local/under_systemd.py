"""A machine whose process 1 is systemd.

That systemd cannot change the real machine. It sees every file system read-only, except the test's folder, and has its
own /dev, its own cgroup subtree, and no unit or generator but the targets of a boot and a reboot."""
import os
import pathlib
import signal
import subprocess

from machine import REPO, ROUTER
from steps import PATIENCE, boot_id, claim, contains, memory_kept

from cluster import wait
from scenario import expect

ISOLATE = r"""
mount --rbind "$FOLDER" "$FOLDER"
mkdir -p /run/dev/{pts,shm} /run/lib/system/service.d
for node in null zero full random urandom tty net kvm fd stdin stdout stderr; do
    [ ! -e /dev/$node ] || cp -a /dev/$node /run/dev
done
ln -s "$FOLDER/console" /run/dev/console; touch "$FOLDER/console"
findmnt -rno TARGET | grep -Ev "^(/run|/proc|/sys/.*|$FOLDER)(/|$)" | while read -r place; do
    ! mountpoint -q "$place" || mount -o remount,bind,ro "$place"
done
mount --bind /run/dev /dev
mount --bind /proc/sys/net /proc/sys/net; mount --rbind /proc/sys /proc/sys; mount -o remount,bind,ro /proc/sys
# Process 1 keeps this mount busy, so a shutdown cannot uncover the real systemd-shutdown.
cd /lib/systemd
find . -maxdepth 1 ! -type d ! -name systemd-shutdown -exec cp -at /run/lib {} +
cp /bin/true /run/lib/systemd-shutdown
cp system/{{sysinit,basic,local-fs,shutdown,umount,final,reboot}.target,systemd-reboot.service} /run/lib/system
printf '[Service]\nStandardOutput=append:%s\n' "$FOLDER/units.log" > /run/lib/system/service.d/log.conf
mount --bind /run/lib /lib/systemd
for place in /tmp /etc/systemd /usr/local/lib/systemd; do
    [ ! -d $place ] || mount -t tmpfs empty $place
done
[ ! -w /etc ] && [ ! -w /var ] && [ ! -w /sys ] && [ ! -w /proc/sys/kernel/core_pattern ]
"""
INIT = """mount -t cgroup2 -o "$0" cgroup /sys/fs/cgroup
exec setpriv --bounding-set=-sys_boot,-sys_module,-sys_time,-sys_rawio,-syslog,-mknod,-audit_control,-mac_admin \
    env -i container=up-test /lib/systemd/systemd --unit=basic.target --log-target=console"""


def _remove_cgroup(top):
    for folder, _, _ in os.walk(top, topdown=False):
        os.rmdir(folder)


def new_cgroup(cleanup):
    """Returns its folder, and the mount options for INIT."""
    root, options = subprocess.check_output(["findmnt", "-frnt", "cgroup2", "-o", "TARGET,OPTIONS"], text=True).split()
    own = pathlib.Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip()
    cgroup = pathlib.Path(root + own, f"up-test-{os.urandom(4).hex()}")
    cgroup.mkdir()
    cleanup.callback(_remove_cgroup, cgroup)
    return cgroup, options


def _boot(m):
    m.power_off()
    cgroup, options = new_cgroup(m.cleanup)
    m.boot(resolver=ROUTER)
    m.run(f"FOLDER={m.folder}\n{ISOLATE}")
    (cgroup / "cgroup.procs").write_text(str(m.init))
    m.replace_init(["unshare", "--cgroup", "sh", "-ec", INIT, options], cgroup / "init.scope")
    wait("systemd has booted", 60, lambda: m.run("systemctl is-active basic.target"), 0.5)


def _up_and_log_out(m):
    """logind ends a login by stopping its scope. The checkout of that login is deleted too."""
    output = m.run(f"""mkdir /run/checkout; tar -C {REPO} -c --exclude=./build --exclude=.git . | tar -xC /run/checkout
        systemd-run --scope --unit=session-1 sh -c 'sleep infinity > /dev/null 2>&1 & make -C /run/checkout up'
        systemctl stop session-1.scope; rm -r /run/checkout""")
    expect("servers after the logout", len(m.servers()), 7)
    return output


def _reboot(m):
    os.kill(m.init, signal.SIGRTMIN + 5)  # starts reboot.target
    m.holder.wait(PATIENCE)
    log = (m.folder / "units.log").read_text()
    (m.folder / "units.log").unlink()
    _boot(m)
    return log


def logout_and_reboot(m):
    """under systemd, guests keep their memory through a logout and a reboot, also if another one cannot be saved"""
    pod, bad = claim(m), claim(m, "unsaved")
    before, vm = boot_id(m, pod), m.get(f"pod {bad}")["metadata"]["annotations"]["vm.cocoonstack.io/name"]
    m.run("make down")
    _boot(m)
    contains(_up_and_log_out(m), "so does a reboot")
    with memory_kept(m, pod, bad):
        contains(_reboot(m), "Cocoon is down")
        _up_and_log_out(m)
    with memory_kept(m, pod):
        # No bind mount, which systemd would remove at the shutdown.
        program = m.data / "bin/cocoon-qemu"
        m.run(f"cat > {program}.new; chmod +x {program}.new; ln {program} {program}.real; mv {program}.new {program}",
              stdin=f'#!/bin/sh\ncase "$*" in "vm hibernate "*{vm}*) exit 1; esac\nexec {program}.real "$@"\n')
        contains(_reboot(m), f"could not save pod default/{bad};")
        contains(m.run(f"mv {program}.real {program}; make up"), f"pod default/{bad} lost its memory")
    expect("the boot id", boot_id(m, pod), before)
    print(f"     boot id {before} before and after two logouts and two reboots")
    m.shell("kubectl delete cocoonclaim unsaved --cascade=foreground; make down")
    wait("make down leaves no unit", 60, lambda: not m.run("systemctl list-units --all --no-legend 'cocoon-local*'"), 1)
    m.power_off()
    m.boot()
