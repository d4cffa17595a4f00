"""Reads commands and manifests from the documentation, so that a page that is wrong or incomplete fails the run."""
import re

from cluster import REPO, Mismatch

INSTALL_PACKAGES = "apt-get install "


def blocks(page: str, heading: str, language: str) -> list[str]:
    """The fenced blocks of one language under a second-level heading."""
    section = (REPO / page).read_text().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    found = re.findall(rf"^```{language}\n(.*?)^```$", section, re.M | re.S)
    if not found:
        raise Mismatch(f"{page} has no {language} block under '{heading}'")
    return found


def preparation() -> list[str]:
    return "".join(blocks("docs/reference/cocoon-cli.md", "Preparing a host", "sh")).splitlines()


def host_packages() -> list[str]:
    return [name for line in preparation() if line.startswith(INSTALL_PACKAGES) for name in line.split()[2:]]


def host_commands() -> str:
    """Without the installation of packages: the host has no route out, so they are put on its disk beforehand."""
    return "\n".join(line for line in preparation() if not line.startswith(INSTALL_PACKAGES))
