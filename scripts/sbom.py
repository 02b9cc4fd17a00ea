#!/usr/bin/env python3
"""Prints the software bill of materials of a release as CycloneDX 1.5: sbom.py VERSION PACKAGE...

It lists the crates that are linked into the packages on this platform, and the npm packages in the web console.
"""

import base64
import json
import os
import re
import subprocess
import sys
from datetime import datetime, timezone
from pathlib import Path
from urllib.parse import quote

TREE_LINE = re.compile(r"^(\d+)(\S+) v([^ |]+)[^|]*\|([^|]*)\|", re.MULTILINE)
LOCK_ENTRY = re.compile(r'name = "(.+)"\nversion = "(.+)"\nsource = ".+"\nchecksum = "(.+)"')


def component(kind, name, version, license, digest):
    purl = f"pkg:{kind}/{quote(name)}@{quote(version)}"
    entry = {"type": "library", "bom-ref": purl, "name": name, "version": version}
    if license:
        # Old manifests separate alternatives with a slash, which SPDX does not allow.
        entry["licenses"] = [{"expression": re.sub(r" */ *", " OR ", license)}]
    if digest:
        # Our own crates are in no registry: a package URL would name someone else's.
        entry |= {"purl": purl, "hashes": [digest]}
    return entry


def crates(packages):
    """Returns the components by their reference, and the direct dependencies of each."""
    checksums = {(name, version): sum for name, version, sum in LOCK_ENTRY.findall(Path("Cargo.lock").read_text())}
    command = ["cargo", "tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=depth", "--format={p}|{l}|"]
    tree = subprocess.check_output(command + [f"--package={name}" for name in packages], text=True)
    components, edges, path = {}, {}, ["pyralog"]
    for depth, name, version, license in TREE_LINE.findall(tree):
        checksum = checksums.get((name, version))
        entry = component("cargo", name, version, license, checksum and {"alg": "SHA-256", "content": checksum})
        components[entry["bom-ref"]] = entry
        path[int(depth) + 1 :] = [entry["bom-ref"]]
        edges.setdefault(path[-2], set()).add(path[-1])
    return components, edges


def npm_packages():
    """Yields the dependencies of the TypeScript library, from which the verifier of the console is bundled."""
    lock = json.loads(Path("sdk/package-lock.json").read_text())["packages"]
    pending, seen = list(lock["typescript"].get("dependencies", {})), set()
    while pending:
        name = pending.pop()
        if name not in seen:
            seen.add(name)
            package = lock[f"node_modules/{name}"]
            pending += package.get("dependencies", {})
            digest = {"alg": "SHA-512", "content": base64.b64decode(package["integrity"].removeprefix("sha512-")).hex()}
            yield component("npm", name, package["version"], package.get("license"), digest)


def main():
    version, *packages = sys.argv[1:]
    components, edges = crates(packages)
    for entry in npm_packages():
        components[entry["bom-ref"]] = entry
        edges["pyralog"].add(entry["bom-ref"])
    time = datetime.fromtimestamp(int(os.environ["SOURCE_DATE_EPOCH"]), timezone.utc)
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {
            "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ"),
            "component": {"type": "application", "bom-ref": "pyralog", "name": "pyralog", "version": version},
        },
        "components": [components[reference] for reference in sorted(components)],
        "dependencies": [{"ref": reference, "dependsOn": sorted(edges[reference])} for reference in sorted(edges)],
    }
    print(json.dumps(document, indent=1))


if __name__ == "__main__":
    main()
