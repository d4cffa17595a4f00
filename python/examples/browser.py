"""Opens a page with Chromium in a sandbox, and saves a screenshot on this machine. See docs/recipes.md."""
import argparse

from cocoon_sandbox import create

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
parser.add_argument("url")
parser.add_argument("file", help="where to save the PNG")
parser.add_argument("--image", default="tools:v1", help="it needs Debian's chromium-headless-shell")
args = parser.parse_args()

chromium = ["chromium-headless-shell", "--disable-gpu", "--window-size=1280,800", "--screenshot=/tmp/page.png",
            "--ipc-connection-timeout=600"]  # in an emulated guest, its processes take long to start

# The first boot of an image waits until a host has prepared it.
with create(args.image, memory="2Gi", shutdown_time="1h", timeout="20m") as box:
    # As root, Chromium would need --no-sandbox.
    box.run([*chromium, "--", args.url], user="nobody", cwd="/tmp", env={"HOME": "/tmp"}, timeout="20m", check=True)
    box.download("/tmp/page.png", args.file, limit="20Mi")
print(f"saved {args.file}")
