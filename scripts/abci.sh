#!/usr/bin/env bash
# Tests ABCI against the Go programs: abci.sh BIN_DIR [SCENARIO...]
#
#   cometbft-0.38, cometbft-1   CometBFT drives the ledger
#   kvstore, cosmos             our Tendermint drives an application
#
# BIN_DIR has `pyralog` and `pyralog-node`. The first run builds the Go programs, which takes minutes.
set -euo pipefail

bin=$(realpath "${1:?usage: abci.sh BIN_DIR [SCENARIO...]}")
scenarios=("${@:2}")
if [[ ${#scenarios[@]} -eq 0 ]]; then scenarios=(cometbft-0.38 cometbft-1 kvstore cosmos); fi
driver=$(realpath "$(dirname "$0")/../testnet/abci")
tools=$(realpath -m "${PYRALOG_TARGET:?is not set; run \`make abci\`}/abci")
export CGO_ENABLED=0 PYTHONDONTWRITEBYTECODE=1

# install_program PACKAGE VERSION: installs a program of CometBFT, unless it exists.
install_program() {
    [[ -x $tools/$2/${1##*/} ]] || GOBIN=$tools/$2 go install "github.com/cometbft/cometbft/$1@$2"
}

for scenario in "${scenarios[@]}"; do
    case $scenario in
    cometbft-0.38) install_program cmd/cometbft v0.38.27 && program=v0.38.27/cometbft ;;
    cometbft-1) install_program cmd/cometbft v1.0.1 && program=v1.0.1/cometbft ;;
    kvstore) install_program abci/cmd/abci-cli v0.38.27 && program=v0.38.27/abci-cli ;;
    cosmos) go build -C "$driver/cosmos" -buildvcs=false -o "$tools/cosmos" . && program=cosmos ;;
    *) echo "error: unknown scenario $scenario; see the head of $0" >&2 && false ;;
    esac || exit
    python3 "$driver/main.py" "$scenario" "$bin" "$tools/$program"
done
