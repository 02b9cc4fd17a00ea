"""Solves a client puzzle of a node. PYRALOG_RPC__LISTEN overrides its address."""

import http.client
import itertools
import json
import os

from verify_row import derive

connection = http.client.HTTPConnection(os.environ.get("PYRALOG_RPC__LISTEN", "127.0.0.1:26657"))


def call(method, *params):
    request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
    connection.request("POST", "/", json.dumps(request), {"Content-Type": "application/json"})
    return json.load(connection.getresponse())["result"]


def digest(domain, data):
    return derive(f"pyralog 2026-11-30 work {domain} v1", data)


def solve(challenge):
    target = (2 ** (256 - challenge["bits"]) - 1).to_bytes(32, "big")
    fields = bytes.fromhex(challenge["network"] + challenge["mac"] + challenge["id"])
    seed = digest("seed", b"request...." + fields + target + bytes(32))
    for nonce in itertools.count():
        if digest("puzzle", seed + nonce.to_bytes(8, "little") + bytes(24)) <= target:
            return str(nonce)


challenge = call("pyralog_workChallenge")
print("credit:", call("pyralog_submitWork", challenge, solve(challenge)))
