"""The files of a guest, compared with those of its image."""
from guest_images import LIST_FILES, PLAIN
from scenario import expect
from session import MAIN, Session, say

# A guest may create a deleted file again, as it does with SSH host keys. That one is newer than the boot.
STILL_THERE = """
booted=$(sed -n 's/^btime //p' /proc/stat)
while read -r path; do
    test ! -e "$path" || test "$(stat -c %Y "$path")" -ge "$booted" || echo "$path"
done
"""


def files(s: Session) -> None:
    """deleted files stay deleted, and a plain guest's files have the times of the image"""
    listing, deleted = s.images.unpacked(s.kind)
    if deleted:
        done = s.try_kubectl("exec", "-i", MAIN, "--", "sh", "-ec", STILL_THERE, data="".join(f"{path}\n" for path in deleted))
        expect("deleted files in the guest", (done.stdout, done.stderr, done.returncode), ("", "", 0))
        say(f"  none of {len(deleted)} deleted paths and deletion markers is in {MAIN}")
    else:
        s.not_shown.append("that deleted files stay deleted: no layer of the image deletes one")
    if s.kind == PLAIN:
        found = set(s.in_guest(MAIN, f"cd /; {LIST_FILES}").splitlines())
        expect("files only in the image, and only in the guest", (sorted(listing - found)[:10], sorted(found - listing)[:10]), ([], []))
        say(f"  {len(found)} files in /usr have the type, mode, owner, size and time that umoci unpacks")
