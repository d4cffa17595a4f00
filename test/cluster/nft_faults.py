"""Faults in a node agent's nftables transactions. nft_faults.c explains them."""
import pathlib
import subprocess
import tempfile

BROKEN = "Protocol not supported"  # in the agent's error


class NftFaults:
    """Give the agent `variables`. A fault lasts while its file exists."""

    def __init__(self, case):
        directory = pathlib.Path(tempfile.mkdtemp(prefix="nft-faults-", dir=case.cluster.dir))
        library = directory / "nft_faults.so"
        subprocess.run(["cc", "-D_GNU_SOURCE", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", library,
                        pathlib.Path(__file__).with_suffix(".c")], check=True)
        self.variables = {"LD_PRELOAD": str(library), "NFT_FAULTS": str(directory)}
        self.hold, self.broken, self.stop = (directory / name for name in ("hold", "broken", "stop"))
        case.stack.callback(self.hold.unlink, missing_ok=True)
