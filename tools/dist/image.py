#!/usr/bin/env python3
"""Packages `ostler` as a container image for KubeRay, without a container engine.

    image.py BINARY ARCHIVE        writes an OCI archive: `podman load -i ARCHIVE`, `skopeo copy oci-archive:ARCHIVE docker://…`

The image has two layers: what Debian contributes (the C library, the certificate authorities and a static bash, because KubeRay up to 1.6 starts the autoscaler with
bash), and Ostler with a program called `ray`. The same input gives the same image.
"""
import gzip, hashlib, io, json, os, platform, subprocess, sys, tarfile, tomllib
from pathlib import Path

HERE = Path(__file__).parent
VERSION = tomllib.loads((HERE / "../../Cargo.toml").read_text())["workspace"]["package"]["version"]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "ostler" / "image-packages"
# A binary that is linked for an old glibc also asks for the libraries that newer ones have merged into libc.
MERGED = ["libpthread.so.", "libdl.so.", "librt.so.", "libutil.so."]
PACKAGES = {"bash-static": ["bin/bash-static"], "libc6": ["ld-linux", "libc.so.", "libm.so.", *MERGED], "libgcc-s1": ["libgcc_s.so."]}
COMMON_LICENSES = ["GPL-2", "GPL-3", "LGPL-2.1", "MPL-2.0"]
AUTHORITIES = "etc/ssl/certs/ca-certificates.crt"
MACHINE = platform.machine()
OWN_ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[MACHINE]
ARCHITECTURE = os.environ.get("DEB_ARCH") or OWN_ARCHITECTURE
if ARCHITECTURE != OWN_ARCHITECTURE:
    CACHE /= ARCHITECTURE
# The user of Ray's own images, so that Ostler can write to the logs of the session.
USER, GROUP = 1000, 100
# Tests package debug builds, which are large.
LEVEL = int(os.environ.get("GZIP_LEVEL", 9))


def debian_files():
    """The needed files of Debian's packages: name to (mode, contents) or the target of a link."""
    CACHE.mkdir(parents=True, exist_ok=True)
    files = {}
    for package, wanted in PACKAGES.items():
        unpacked = package_files(package)
        for member in tarfile.open(fileobj=io.BytesIO(unpacked)):
            name = member.name.removeprefix("./")
            if member.isdir() or "/share/" in name or not any(part in name for part in wanted):
                continue
            # Since Debian 13 and Ubuntu 24.04, these files are below /usr, and programs find them through links that
            # the image lacks.
            name = name.removeprefix("usr/")
            is_link = member.issym()
            files[name] = member.linkname if is_link else (0o755, tarfile_contents(unpacked, member.name))
    for package in [*PACKAGES, "ca-certificates"]:
        holder = copyright_holder(package)
        text = tarfile_contents(package_files(holder), f"./usr/share/doc/{holder}/copyright")
        files[f"usr/share/doc/{package}/copyright"] = (0o644, text)
    # The copyright files refer to these.
    for name in COMMON_LICENSES:
        files[f"usr/share/common-licenses/{name}"] = (0o644, Path("/usr/share/common-licenses", name).read_bytes())
    # An installation would join the authorities into one file.
    unpacked = package_files("ca-certificates")
    names = sorted(name for name in tarfile.open(fileobj=io.BytesIO(unpacked)).getnames() if name.endswith(".crt"))
    files[AUTHORITIES] = (0o644, b"".join(tarfile_contents(unpacked, name) for name in names))
    files["bin/bash"] = "bash-static"
    # A `command` that is a text runs in this shell.
    files["bin/sh"] = "bash-static"
    files["etc/nsswitch.conf"] = (0o644, b"hosts: files dns\n")
    return files


def copyright_holder(package: str) -> str:
    """Packages that are built from the same source may share one directory of documents."""
    with tarfile.open(fileobj=io.BytesIO(package_files(package))) as tar:
        return tar.getmember(f"./usr/share/doc/{package}").linkname or package


def package_files(package):
    """The files of a package, as a tar."""
    if not any(CACHE.glob(f"{package}_*.deb")):
        subprocess.run([HERE.resolve().parent / "debian/download.sh", package], cwd=CACHE, check=True)
    newest = max(CACHE.glob(f"{package}_*.deb"))
    return subprocess.run(["dpkg-deb", "--fsys-tarfile", newest], capture_output=True, check=True).stdout


def tarfile_contents(archive, name):
    return tarfile.open(fileobj=io.BytesIO(archive)).extractfile(name).read()


def ostler_files(binary):
    return {
        **{f"usr/share/doc/ostler/{file.name}": (0o644, file.read_bytes()) for file in Path(binary).parent.glob("LICENSE*")},
        "usr/local/bin/ostler": (0o755, Path(binary).read_bytes()),
        "usr/local/bin/ray": (0o755, (HERE / "ray.sh").read_bytes()),
    }


def layer(files):
    """A tar with these files and their directories."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        directories = {str(parent) for name in files for parent in Path(name).parents} - {"."}
        for name in sorted(directories | {*files, "tmp"}):
            info = tarfile.TarInfo(name)
            info.mode = 0o1777 if name == "tmp" else 0o755
            content = files.get(name)
            if content is None:
                info.type = tarfile.DIRTYPE
                tar.addfile(info)
            elif isinstance(content, str):
                info.type, info.linkname = tarfile.SYMTYPE, content
                tar.addfile(info)
            else:
                info.mode, data = content
                info.size = len(data)
                tar.addfile(info, io.BytesIO(data))
    return out.getvalue()


def main(binary, archive):
    blobs = {}

    def blob(data, kind):
        digest = "sha256:" + hashlib.sha256(data).hexdigest()
        blobs[digest] = data
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": digest, "size": len(data)}

    layers = [layer(debian_files()), layer(ostler_files(binary))]
    config = {
        "architecture": ARCHITECTURE,
        "os": "linux",
        "config": {
            "User": f"{USER}:{GROUP}",
            "Env": ["PATH=/usr/local/bin:/usr/bin:/bin"],
            "Entrypoint": ["/usr/local/bin/ostler"],
            "Labels": {"org.opencontainers.image.title": "Ostler", "org.opencontainers.image.licenses": "Apache-2.0"},
        },
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(data).hexdigest() for data in layers]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": blob(json.dumps(config).encode(), "config.v1+json"),
        "layers": [blob(gzip.compress(data, LEVEL, mtime=0), "layer.v1.tar+gzip") for data in layers],
    }
    reference = blob(json.dumps(manifest).encode(), "manifest.v1+json")
    # The second name is for containerd, and with it kind. It is the one that the chart and the manifests run.
    names = {"org.opencontainers.image.ref.name": "latest", "io.containerd.image.name": f"docker.io/library/ostler:{VERSION}"}
    reference["annotations"] = names
    files = {"oci-layout": {"imageLayoutVersion": "1.0.0"}, "index.json": {"schemaVersion": 2, "manifests": [reference]}}
    files = {name: json.dumps(value).encode() for name, value in files.items()}
    files |= {"blobs/" + digest.replace(":", "/"): data for digest, data in blobs.items()}
    with tarfile.open(archive, "w") as tar:
        for name, data in sorted(files.items()):
            info = tarfile.TarInfo(name)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))
    print(f"{archive}: {len(layers)} layers, {Path(archive).stat().st_size / 1e6:.1f} MB", file=sys.stderr)


if __name__ == "__main__":
    main(*sys.argv[1:])
