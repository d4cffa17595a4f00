"""The data directory, and the choices that are kept with it."""
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import secrets
import shutil

from .commands import Failure

FORMAT = 1
MARKER = "cocoon-local.json"
PATH_BYTES_MAX = 40  # hypervisors' sockets are below it, and a socket's path has at most 107 bytes


def write(path: pathlib.Path, text: str, mode: int = 0o600, owner: int = 0) -> None:
    """Atomic and durable. An unchanged file is not written, so that guests can resume on a full disk."""
    if path.exists() and read(path) == text and path.stat().st_uid == owner:
        return
    draft = path.with_name(path.name + ".new")
    draft.unlink(missing_ok=True)
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "w") as file:
        file.write(text)
        file.flush()
        os.fchown(file.fileno(), owner, -1)
        os.fsync(file.fileno())
    draft.replace(path)
    folder = os.open(path.parent, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def read(path: pathlib.Path) -> str:
    """Empty if the file does not exist."""
    try:
        return path.read_text(errors="replace")
    except FileNotFoundError:
        return ""


@dataclasses.dataclass
class State:
    """The content of MARKER. Every user can read it, so it holds no secret."""
    path: str
    format: int = FORMAT
    id: str = dataclasses.field(default_factory=lambda: secrets.token_hex(3))
    owner: int = 0  # the user who has the kubeconfig
    cli: str = ""  # the cocoon CLI's path, if that is the runtime
    accelerator: str = ""  # kvm or tcg, if cocoon-qemu is
    qemu_settings: dict[str, str] = dataclasses.field(default_factory=dict)  # runtime.SETTINGS
    subnet: str = ""
    ports: dict[str, int] = dataclasses.field(default_factory=dict)
    sources: str = ""  # the digest of what the programs and the client were made from
    chart: str = ""  # the same for the applied chart
    policies: list[str] = dataclasses.field(default_factory=list)
    default_image: str = ""
    has_pool: bool = False  # it has been filled once
    local_registries: list[str] = dataclasses.field(default_factory=list)
    claim_seconds: dict[str, int] = dataclasses.field(default_factory=dict)  # by UID: what was left at `make down`
    is_deleting: bool = False
    in_root: bool = False  # it runs in the Debian 13 root; hack/in-root and hack/root/remove read this too


class Data:
    """Construction only reads, and refuses a directory that is neither ours nor empty."""

    def __init__(self, path: str) -> None:
        self.root = pathlib.Path(path).expanduser().resolve()
        self.bin, self.client, self.user = (self.root / name for name in ("bin", "client", "user"))
        self.private, self.vms, self.logs = (self.root / name for name in ("private", "vms", "logs"))
        self.boot_layer = self.root / "share/cocoon/boot-layer.tar"
        self.e2b, self.spare_tools = self.root / "e2b", self.client / "spare"
        self.exists = (self.root / MARKER).exists()
        if not re.fullmatch(r"[\w./-]+", str(self.root), re.ASCII) or len(str(self.root)) > PATH_BYTES_MAX:
            raise Failure(f"COCOON_DATA={self.root}: use at most {PATH_BYTES_MAX} letters, digits and _ . / -")
        if not self.exists and self.root.exists() and set(os.listdir(self.root)) - {MARKER + ".new", "lost+found"}:
            raise Failure(f"{self.root} is not empty and was not created by make up; set COCOON_DATA to another directory")
        self.state = self._load() if self.exists else State(str(self.root))

    def _load(self) -> State:
        marker = self.root / MARKER
        if any(path.lstat().st_uid or path.lstat().st_mode & 0o022 for path in (self.root, marker)):
            raise Failure(f"{self.root} and its {MARKER} must be writable only by root, who runs the programs in it")
        try:
            fields = json.loads(marker.read_text())
            if fields["format"] != FORMAT:
                raise Failure(f"{self.root} has format {fields['format']}, and this checkout reads format {FORMAT}; use the one that created it")
            state = State(**fields)
        except (ValueError, KeyError, TypeError) as error:
            raise Failure(f"read {marker}: {error}; restore it, or set COCOON_DATA to another directory") from error
        if state.path != str(self.root):
            raise Failure(f"{self.root} was created as {state.path}, and snapshots hold absolute paths; move it back, or bind-mount it there")
        return state

    def create(self, user: int) -> None:
        """Root without sudo does not take the kubeconfig from its owner."""
        if self.state.is_deleting:
            raise Failure(f"{self.root} is partly deleted; finish that with make down DELETE_DATA=1")
        self.state.owner = user or self.state.owner
        self.root.mkdir(parents=True, exist_ok=True)
        for folder in (self.root, *self.root.parents):
            status = folder.stat()
            if status.st_uid not in (0, self.state.owner) or status.st_mode & 0o1002 == 0o002:
                raise Failure(f"another user can replace the programs below {folder}; set COCOON_DATA to another directory")
        os.chown(self.root, 0, 0)
        self.root.chmod(0o755)
        self.save()
        for folder in (self.bin, self.user, self.boot_layer.parent):
            folder.mkdir(parents=True, exist_ok=True)
        for folder in (self.private, self.vms, self.logs):
            folder.mkdir(0o700, exist_ok=True)

    def save(self) -> None:
        write(self.root / MARKER, json.dumps(dataclasses.asdict(self.state), indent=2) + "\n", 0o644)

    def delete(self) -> None:
        """Deletes only what create() and its callers made. The marker goes last, so an interrupted deletion can be repeated."""
        shutil.rmtree(self.logs, ignore_errors=True)  # the disk may be full
        self.state.is_deleting = True
        self.save()
        for folder in (self.user, self.vms, self.private, self.logs, self.client, self.e2b, self.root / "share",
                       self.bin):
            if folder.exists():
                shutil.rmtree(folder)
        (self.root / MARKER).unlink()
        if not os.listdir(self.root):
            with contextlib.suppress(OSError):  # it is a mount point
                self.root.rmdir()

    @property
    def has_e2b(self) -> bool:
        """That server is on while it has a port. Earlier releases would refuse a new field of State."""
        return "e2b" in self.state.ports

    def address(self, server: str) -> str:
        return f"127.0.0.1:{self.state.ports[server]}"
