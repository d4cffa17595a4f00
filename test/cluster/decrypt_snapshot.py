"""Reads an encrypted snapshot as docs/internals/snapshots.md describes it, with `cryptography` and the zstd program."""
import base64
import hashlib
import itertools
import json
import struct
import subprocess

from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

CONFIG, MAP, INDEX, FRAME = 1, 2, 3, 4
PAGE, HEADER, MAP_MESSAGE = 4096, 24, 65536 + 16


def decrypt(key, kind, number, message, associated=None):
    return AESGCM(key).decrypt(struct.pack("<IQ", kind, number), message, associated)


def unzstd(data):
    return subprocess.run(["zstd", "-dc"], input=data, stdout=subprocess.PIPE, check=True).stdout


def read_config(manifest, blob, key):
    """(keys of the map and the packs, config)"""
    name = manifest["annotations"]["cocoonstack.snapshot.key"]
    assert name.endswith("." + hashlib.sha256(key).hexdigest()[:16])
    data = base64.b64decode(json.loads(blob)["encrypted"])
    layers = "".join("\n{mediaType} {digest} {size}".format(**layer) for layer in manifest["layers"])
    derived = HKDF(SHA256(), 32, data[:32], b"cocoon snapshot config").derive(key)
    plain = decrypt(derived, CONFIG, 0, data[32:], hashlib.sha256((name + layers).encode()).digest())
    end = 32 * (len(manifest["layers"]) // 2 + 1)
    return [plain[at:at + 32] for at in range(0, end, 32)], json.loads(plain[end:])


def read_pack(key, index, pack):
    if key == bytes(32):
        return unzstd(pack)
    index = decrypt(key, INDEX, 0, index)
    frames = -(-(len(index) - HEADER) // (128 * 32 + 4))
    offsets = [HEADER, *struct.unpack(f"<{frames}I", index[-4 * frames:])]
    return unzstd(b"".join(decrypt(key, FRAME, number, pack[begin:end], pack[:HEADER])
                           for number, (begin, end) in enumerate(itertools.pairwise(offsets))))


def read(manifest, blob_of, key):
    """(config, {file name: {page number: bytes}}). blob_of: returns the bytes of a digest."""
    keys, config = read_config(manifest, blob_of(manifest["config"]["digest"]), key)
    stored, *blobs = (blob_of(layer["digest"]) for layer in manifest["layers"])
    packs = [read_pack(*parts) for parts in zip(keys[1:], blobs[::2], blobs[1::2], strict=True)]
    page_map = unzstd(b"".join(decrypt(keys[0], MAP, at // MAP_MESSAGE, stored[at:at + MAP_MESSAGE])
                               for at in range(0, len(stored), MAP_MESSAGE)))
    end = HEADER + 4 + 292 * struct.unpack_from("<I", page_map, HEADER)[0]
    extents, files = struct.iter_unpack("<4I", page_map[end:]), {}
    for name, digest, extent_count in struct.iter_unpack("<256s32sI", page_map[HEADER + 4:end]):
        pages = {page + i: packs[pack][(slot + i) * PAGE:(slot + i + 1) * PAGE]
                 for page, count, pack, slot in itertools.islice(extents, extent_count) for i in range(count)}
        assert digest == hashlib.sha256(b"".join(
            struct.pack("<I", number) + hashlib.sha256(page).digest() for number, page in pages.items())).digest()
        files[name.rstrip(b"\0").decode()] = pages
    return config, files
