#!/usr/bin/env python3
"""Unpacks an OCI archive into a directory, as a container runtime would: unpack-image.py ARCHIVE DIRECTORY"""
import io, json, sys, tarfile

archive, directory = sys.argv[1:]
# Debian 12 has Python 3.11.2, which has no filters yet.
options = {"filter": "tar"} if hasattr(tarfile, "tar_filter") else {}
with tarfile.open(archive) as image:
    read = lambda name: image.extractfile(name).read()
    blob = lambda descriptor: read("blobs/" + descriptor["digest"].replace(":", "/"))
    manifest = json.loads(blob(json.loads(read("index.json"))["manifests"][0]))
    for layer in manifest["layers"]:
        tarfile.open(fileobj=io.BytesIO(blob(layer))).extractall(directory, **options)
