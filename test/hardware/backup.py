"""The steps of examples/scripts/backup.sh and restore.sh for one suspended set, without jq and skopeo. A backup's file names have no colon,
which GitHub's artifacts refuse."""
import hashlib
import http.client
import json
import shutil
import urllib.parse

from installation import expect

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
PLATFORM = "cocoonstack.snapshot.platform"
PREPARED = "cocoonstack.snapshot.prepared-"  # each annotation with this prefix names a tag
INDEX = "backup.json"  # the set, and the text of each manifest by its tag. The other files are blobs


class Registry:
    def __init__(self, here):
        url, config = here.shell('echo "$OCI_REGISTRY"; echo "$DOCKER_AUTH_CONFIG"').split("\n", 1)
        self.host, self.prefix = url.split("/", 1)
        self.headers = {"Authorization": f"Basic {json.loads(config)['auths'][self.host]['auth']}", "Accept": MANIFEST}

    def call(self, method, path, body=None, kind="application/octet-stream"):
        connection = http.client.HTTPConnection(self.host, timeout=600)
        connection.request(method, path, body, self.headers | {"Content-Type": kind, "Connection": "close"})
        response = connection.getresponse()
        expect(f"{method} {path} succeeds, with the status {response.status}", response.status < 300, True)
        return response

    def path(self, tag, rest):
        return f"/v2/{self.prefix}/{tag.partition(':')[0]}/{rest}"

    def manifest(self, tag):
        return self.call("GET", self.path(tag, f"manifests/{tag.partition(':')[2]}")).read().decode()


def digests(manifest):
    fields = json.loads(manifest)
    return {entry["digest"] for entry in (fields["config"], *fields["layers"])}


def read(folder):
    return json.loads((folder / INDEX).read_text())


def snapshot_of(backup):
    """The tag and the text of the guest's manifest."""
    return next(iter(backup["manifests"].items()))


def traits(backup):
    return json.loads(snapshot_of(backup)[1])["annotations"][PLATFORM].split(",")


def save(here, name, folder):
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    found, registry, manifests = here.get(f"cocoonset {name}"), Registry(here), {}
    vm, = json.loads(found["metadata"]["annotations"]["cocoonset.cocoonstack.io/hibernate-reclaim"])["vms"]
    tags = [f"{vm}:hibernate"]
    for tag in tags:
        manifests[tag] = registry.manifest(tag)
        annotations = json.loads(manifests[tag]).get("annotations", {})
        tags += sorted({value for key, value in annotations.items() if key.startswith(PREPARED)} - set(tags))
        for digest in digests(manifests[tag]):
            with open(folder / digest.replace(":", "-"), "wb") as file:
                shutil.copyfileobj(registry.call("GET", registry.path(tag, f"blobs/{digest}")), file)
    kept = {key: found[key] for key in ("apiVersion", "kind", "spec")}
    kept["metadata"] = {key: found["metadata"].get(key) for key in ("name", "namespace", "labels", "annotations")}
    (folder / INDEX).write_text(json.dumps({"set": kept, "manifests": manifests}))


def restore(here, folder):
    """The set stays suspended."""
    backup, registry = read(folder), Registry(here)
    for tag, manifest in backup["manifests"].items():
        for digest in digests(manifest):
            content = (folder / digest.replace(":", "-")).read_bytes()
            expect("the digest of a file in the backup", f"sha256:{hashlib.sha256(content).hexdigest()}", digest)
            upload = urllib.parse.urlsplit(registry.call("POST", registry.path(tag, "blobs/uploads/")).headers["Location"])
            registry.call("PUT", f"{upload.path}?{upload.query}&digest={digest}", content)
        registry.call("PUT", registry.path(tag, f"manifests/{tag.partition(':')[2]}"), manifest.encode(), MANIFEST)
    here.create(backup["set"])
