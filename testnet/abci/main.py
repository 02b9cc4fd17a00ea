"""Runs one ABCI scenario: main.py SCENARIO BIN_DIR GO_PROGRAM. `scripts/abci.sh` calls it.

After a failure, the temporary directory stays, with the log of each process.
"""

import pathlib
import shutil
import signal
import sys
import tempfile

import external_apps
import under_cometbft
from network import Network

SCENARIOS = {
    "cometbft-0.38": under_cometbft.run,
    "cometbft-1": under_cometbft.run,
    "kvstore": external_apps.run_kvstore,
    "cosmos": external_apps.run_cosmos,
}

scenario, bin_dir, go_program = sys.argv[1:]
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
network = Network(pathlib.Path(tempfile.mkdtemp(prefix="abci-")), pathlib.Path(bin_dir), go_program)
print(f"== {scenario}", flush=True)
try:
    SCENARIOS[scenario](network)
except BaseException:
    print(f"FAILED; the logs are in {network.dir}", file=sys.stderr)
    raise
finally:
    for process in network.processes:
        process.kill()
shutil.rmtree(network.dir)
