#!/usr/bin/env python3
"""The Debian 13 root of other systems: what goes into it, what its creation accepts, and its removal. Also the probe of the
kernel. Each script has mount and network namespaces with an empty /var/lib and /run. Arguments are those of unittest.

`make first-machine` tests a real root."""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import run_unittests  # noqa: E402
from cluster import REPO  # noqa: E402

HOME = "/var/lib/cocoon-root"
UBUNTU, DEBIAN = 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"\n', 'ID=debian\nVERSION_ID="%s"\n'
# The test's own /etc hides /etc/cocoon-root, in case this suite itself runs in the Debian 13 root.
MACHINE = """mount -t tmpfs empty /var/lib; mount -t tmpfs empty /run
cp -RP /etc/alternatives etc; mount --bind etc /etc
"""


class Machine(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="cocoon-root-", dir="/tmp")))
        for name in ("hack", "bin", "etc"):
            (self.folder / name).mkdir()
        for name in ("Makefile", "hack/in-root"):
            shutil.copy(REPO / name, self.folder / name)
        shutil.copytree(REPO / "hack/root", self.folder / "hack/root")
        self.write("etc/os-release", UBUNTU)

    def write(self, name, text):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def program(self, name, script):
        self.write(name, f"#!/bin/sh\n{script}\n")
        (self.folder / name).chmod(0o755)

    def install(self, **fields):
        self.write("data/cocoon-local.json", json.dumps(fields))

    def shell(self, script, status=0):
        done = subprocess.run(["unshare", "-rmn" if os.geteuid() else "-mn", "bash", "-ec", MACHINE + script], cwd=self.folder, text=True,
                              env={"PATH": f"{self.folder}/bin:/usr/sbin:/usr/bin:/sbin:/bin", "COCOON_DATA": f"{self.folder}/data"},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout.strip()


class Decisions(Machine):
    def goals(self, before=""):
        return " ".join(self.shell(f"{before} hack/in-root --goals all deps install build/release/sim up down env check images").split())

    def test_systems(self):
        for release, is_other in ((DEBIAN % 12, False), (DEBIAN % 13, False), (DEBIAN % 11, True), (DEBIAN % 14, True),
                                  ("ID=debian\n", True), ("ID=other\nVERSION_ID=13\n", True), (UBUNTU, True), ("", True)):
            self.write("etc/os-release", release)
            self.assertEqual(self.goals(), "up down env check images" * is_other, release)

    def test_another_architecture_stays_outside(self):
        self.program("bin/uname", "echo Linux aarch64")
        self.assertEqual(self.goals(), "")

    def test_an_ordinary_container_runs_its_tests_outside(self):
        self.assertEqual(self.goals("setpriv --bounding-set=-sys_admin"), "up down env")

    def test_a_sandbox_that_disables_sudo_runs_its_tests_outside(self):
        self.program("bin/sudo", "")
        self.assertEqual(self.goals("env EUID=1000"), "up down env check images")  # bash takes it from the environment
        self.assertEqual(self.goals("setpriv --no-new-privs env EUID=1000"), "up down env")

    def test_an_installation_stays_where_it_is(self):
        self.install(format=1)
        self.assertEqual(self.goals(), "check images")
        self.install(format=1, in_root=True)
        self.write("etc/os-release", DEBIAN % 12)
        self.assertEqual(self.goals(), "up down env")
        self.write("etc/cocoon-root", "")
        self.assertEqual(self.goals(), "")

    def test_make_passes_on_its_variables(self):
        self.program("hack/root/enter", """while [ "$1" != -- ]; do file=${1#--profile=}; shift; done; shift
                                           exec env -i bash -c '. "$0"; rm "$0"; exec "$@"' "$file" "$@" """)
        self.write("inner.mk", "check:\n\t@echo $(origin ONLY) $(ONLY) $(origin DELETE_DATA) $$PLAIN $(COCOON_DATA) [$$LD_BIND_NOW]\n")
        self.write("elsewhere/empty", "")
        self.program("hack/deps", "echo installed")
        self.assertEqual(self.shell("""ln -s elsewhere link; cp inner.mk GNUmakefile
                                       DELETE_DATA=1 PLAIN='a  b' LD_BIND_NOW=1 make -f Makefile -j2 check ONLY='x y' COCOON_DATA=link"""),
                         f"installed\ncommand line x y environment a b {self.folder}/elsewhere []")

    def test_the_named_authorities_are_shared(self):
        self.program("hack/root/enter", 'for word; do case $word in --profile=*) cat "${word#*=}"; rm "${word#*=}";; *) echo "$word";; esac; done')
        self.write("etc/pki/extracted.pem", "")
        output = self.shell("ln -s extracted.pem /etc/pki/bundle.crt; SSL_CERT_FILE=/etc/pki/bundle.crt hack/in-root true")
        self.assertIn("--share=/etc/pki/extracted.pem\n", output)
        self.assertIn('SSL_CERT_FILE="/etc/pki/extracted.pem"', output)

    def test_without_an_installation_no_root_is_created(self):
        self.assertIn("has no installation", self.shell("make down; make down DELETE_DATA=1; [ -z \"$(ls /var/lib)\" ]"))
        self.assertIn("run make up", self.shell("make env", status=2))

    def test_objects_of_the_root_are_not_used_outside(self):
        self.write("etc/os-release", DEBIAN % 13)
        self.write("x.c", "")
        self.program("bin/compiler", 'while [ $# -gt 2 ]; do shift; done; echo compiled; touch "$1"; echo "$1: $2" > "${1%.o}.d"')
        self.program("hack/version", "")
        make = "make -s CC=compiler LAUNCHER= build/release/obj/x.o 2>&1 | grep -c compiled || true; find . -type f -exec touch -d @1 {} +\n"
        self.assertEqual(self.shell(f"{make * 2}touch /etc/cocoon-root; {make * 2}rm /etc/cocoon-root; {make * 2}").split(), ["1", "0"] * 3)


class Creation(Machine):
    def setUp(self):
        """The archive is a folder, and a new key stands in for Debian's."""
        super().setUp()
        if not shutil.which("gpg"):
            self.skipTest("gpg is not installed")
        self.program("bin/curl", f'for url; do :; done; cat "{self.folder}/archive/${{url##*/}}"')
        self.write("archive/apt.deb", "another package")
        self.write("archive/Packages", "".join(f"Package: {name}\nFilename: pool/apt.deb\nSHA256: {'0' * 64}\n\n" for name in ("base-files", "apt")))

    def create(self, changes="", is_trusted=True):
        return self.shell(f"""export GNUPGHOME=/run/keys; mkdir -m 700 $GNUPGHOME; trap 'gpgconf --kill all' EXIT
            gpg -q --batch --passphrase '' --quick-generate-key test ed25519
            ! {str(is_trusted).lower()} || {{ printf 'test\\n\\n'; gpg --export | base64; }} > hack/root/release-key.txt
            cd archive; gzip -kf Packages
            printf 'Codename: trixie\\nSHA256:\\n %s 1 main/binary-amd64/Packages.gz\\n' "$(sha256sum < Packages.gz | cut -c -64)" > Release
            gpg -q --clearsign < Release > InRelease
            {changes}
            ! ../hack/root/create {HOME}/system; test ! -e {HOME}/system; stat -c 'mode %a' {HOME}""")

    def test_each_link_from_the_key_to_a_package_is_checked(self):
        self.assertIn("has not signed", self.create(is_trusted=False))
        self.assertIn("has not signed", self.create("sed -i 's/ 1 / 2 /' InRelease"))
        self.assertIn("has not signed", self.create("sed s/trixie/bookworm/ Release | gpg -q --clearsign > InRelease"))
        self.assertIn("Packages.gz does not have the digest", self.create("echo | gzip >> Packages.gz"))
        self.assertRegex(self.create(), "(?s)pool/apt.deb does not have the digest.*mode 700")


class Removal(Machine):
    ROOT = f"mkdir -p {HOME}/system/{{etc,'a b'}}; echo $COCOON_DATA > {HOME}/system/etc/cocoon-root\n"

    def test_needs_the_command_line(self):
        self.shell(self.ROOT + f"DELETE_DATA=1 make down; make down DELETE_DATA=0; test -d {HOME}/system")
        self.shell(self.ROOT + f"mkdir data; make down DELETE_DATA=1; test ! -e {HOME}; test ! -e data")

    def test_crosses_no_mount_or_link(self):
        """rm --one-file-system would enter a bind mount from the same file system, so both kinds of mount are tried."""
        for source in ("/var/lib/same", f"{self.folder}/other"):
            for place in ("system", "system/a b", "system.new/proc"):
                output = self.shell(self.ROOT + f"""mkdir -p {source} '{HOME}/{place}'; touch {source}/kept
                    mount --bind {source} '{HOME}/{place}'
                    ! hack/in-root --remove || exit; test -e {source}/kept
                    umount "$(findmnt -lno TARGET | grep {HOME})"; ln -s {source} "$(ls -d {HOME}/* | head -n 1)/link"
                    hack/in-root --remove; test ! -e {HOME}; test -e {source}/kept""")
                self.assertRegex(output, "is a mount point|busy")

    def test_does_not_cross_a_mount_that_follows_its_check(self):
        self.program("bin/rm", f"""if [ -d {HOME}/system.new/late ]; then
                nsenter --mount=/proc/$OUTER/ns/mnt mount --bind /var/lib/files {HOME}/system.new/late && touch /run/mounted
            fi; exec /bin/rm "$@" """)
        self.shell(self.ROOT + f"""mkdir /var/lib/files {HOME}/system/late; touch /var/lib/files/kept
            OUTER=$$ hack/in-root --remove; test -e /run/mounted; test -e /var/lib/files/kept; test ! -e {HOME}""")

    def test_keeps_the_root_of_another_installation(self):
        self.install(in_root=True)
        output = self.shell(self.ROOT + f"make down DELETE_DATA=1 COCOON_DATA=/var/lib/second; test -d {HOME}/system")
        self.assertIn(f"the installation in {self.folder}/data uses it", output)

    def test_keeps_the_root_of_a_process(self):
        self.assertIn("runs in it", self.shell(self.ROOT + f"""mkfifo /run/entered
            {sys.executable} -c 'import os, signal; ready = open("/run/entered", "w"); os.chroot("{HOME}/system"); ready.close(); signal.pause()' &
            trap "kill $!" EXIT; cat /run/entered; mkdir data; hack/in-root --remove; test -d {HOME}/system; test ! -e data"""))


class Probe(Machine):
    def test_a_kernel_that_the_probe_refuses_gets_no_installation(self):
        """The suite stock-kernel tests the probe itself."""
        self.program("agent", 'echo "vk-cocoon: Linux lacks CONFIG_TUN, says $*" >&2; exit 1')
        parts = json.dumps({"vk-cocoon": f"{self.folder}/agent"})
        output = self.shell(f"""cd {REPO}/packaging
                                if {sys.executable} -B -m local start --parts='{parts}'; then exit 1; fi; test ! -e $COCOON_DATA""")
        self.assertIn("make up: check the kernel: Linux lacks CONFIG_TUN, says --check-kernel guests firewall domains masquerading.", output)


if __name__ == "__main__":
    sys.exit(run_unittests(__name__))
