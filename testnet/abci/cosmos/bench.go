package main

// Commands for the comparison of `make bench-network`: a tuned network of four validators, and its load.

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	cmtcfg "github.com/cometbft/cometbft/config"
	"github.com/cometbft/cometbft/p2p"
	"github.com/cometbft/cometbft/privval"
	rpchttp "github.com/cometbft/cometbft/rpc/client/http"
	rpctypes "github.com/cometbft/cometbft/rpc/core/types"
	cmttypes "github.com/cometbft/cometbft/types"
	"github.com/spf13/cobra"

	serverconfig "github.com/cosmos/cosmos-sdk/server/config"
	sdk "github.com/cosmos/cosmos-sdk/types"
	banktypes "github.com/cosmos/cosmos-sdk/x/bank/types"
	genutiltypes "github.com/cosmos/cosmos-sdk/x/genutil/types"
)

const (
	benchChain     = "bench"
	validatorCount = 4
	// As in `pyralog-testnet load`. Each account of the first half pays one of the second half, at most once.
	accountCount = 40_000
	requestSize  = 100
	benchTimeout = 5 * time.Minute
)

func benchAccount(number int) string { return "account-" + strconv.Itoa(number) }

func validatorHost(index int) string { return fmt.Sprintf("127.0.254.%d", index+1) }

func networkCommand(c components) *cobra.Command {
	return &cobra.Command{
		Use:   "network DIRECTORY",
		Short: "Write the homes of four tuned validators to DIRECTORY/0 to DIRECTORY/3",
		Args:  cobra.ExactArgs(1),
		Run:   func(_ *cobra.Command, args []string) { writeNetwork(c, args[0]) },
	}
}

func writeNetwork(c components, directory string) {
	var configs []*cmtcfg.Config
	var publicKeys, peers, names []string
	for index := range validatorCount {
		config := tunedConsensus(validatorHost(index)).SetRoot(filepath.Join(directory, strconv.Itoa(index)))
		cmtcfg.EnsureRoot(config.RootDir)
		signer := privval.LoadOrGenFilePV(config.PrivValidatorKeyFile(), config.PrivValidatorStateFile())
		publicKeys = append(publicKeys, hex.EncodeToString(signer.Key.PubKey.Bytes()))
		id := must(p2p.LoadOrGenNodeKey(config.NodeKeyFile())).ID()
		peers = append(peers, fmt.Sprintf("%s@%s:26656", id, validatorHost(index)))
		configs = append(configs, config)
	}
	for number := range accountCount {
		names = append(names, benchAccount(number))
	}
	state := must(json.Marshal(appState(c, sdk.DefaultPowerReduction, publicKeys, names)))
	genesis := genutiltypes.NewAppGenesisWithVersion(benchChain, state)
	genesis.GenesisTime = time.Now().UTC()
	genesis.Consensus.Params = cmttypes.DefaultConsensusParams()
	for index, config := range configs {
		// Each pair has one connection.
		config.P2P.PersistentPeers = strings.Join(peers[:index], ",")
		check(genesis.SaveAs(config.GenesisFile()))
		cmtcfg.WriteConfigFile(filepath.Join(config.RootDir, "config", "config.toml"), config)
		serverconfig.WriteConfigFile(filepath.Join(config.RootDir, "config", "app.toml"), tunedApp())
	}
}

// Disables the delays, limits and indexes that the load does not need.
func tunedConsensus(host string) *cmtcfg.Config {
	config := cmtcfg.DefaultConfig()
	config.LogLevel = "error"
	config.RPC.ListenAddress = "tcp://" + host + ":26657"
	config.RPC.MaxRequestBatchSize = requestSize
	config.RPC.PprofListenAddress = ""
	config.P2P.ListenAddress = "tcp://" + host + ":26656"
	config.P2P.AddrBookStrict, config.P2P.AllowDuplicateIP = false, true
	config.P2P.SendRate, config.P2P.RecvRate = 1e9, 1e9
	config.P2P.FlushThrottleTimeout = 2 * time.Millisecond
	// Without this pause, blocks are small and the rate is lower.
	config.Consensus.TimeoutCommit = time.Second
	config.Consensus.PeerGossipSleepDuration = 5 * time.Millisecond
	config.Mempool.Recheck = false
	config.Mempool.Size, config.Mempool.CacheSize = accountCount, accountCount
	config.TxIndex.Indexer = "null"
	config.Storage.DiscardABCIResponses = true
	return config
}

func tunedApp() *serverconfig.Config {
	config := serverconfig.DefaultConfig()
	config.MinGasPrices = "0" + denom
	config.GRPC.Enable, config.GRPCWeb.Enable = false, false
	// No slower than "nothing" in runs of this length.
	config.Pruning = "everything"
	config.IAVLCacheSize = 2_000_000
	return config
}

func loadCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "load RATE COUNT",
		Short: "Send COUNT transfers at RATE per second to that network; print the committed ones per second",
		Args:  cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			rate, count := must(strconv.Atoi(args[0])), must(strconv.Atoi(args[1]))
			if rate < 1 || count < 1 || count > accountCount/2 {
				return fmt.Errorf("RATE must be positive, and COUNT from 1 to %d", accountCount/2)
			}
			ctx, cancel := context.WithTimeout(context.Background(), benchTimeout)
			defer cancel()
			fmt.Printf("%.0f\n", runLoad(ctx, rate, count))
			return nil
		},
	}
}

func recipient(number int) string {
	return accountAddress(benchAccount(accountCount/2 + number)).String()
}

// Returns committed transfers per second, measured from the first request or the first non-empty block,
// whichever gives more.
func runLoad(ctx context.Context, rate, count int) float64 {
	transfers := make([][]byte, count)
	for number := range transfers {
		name := benchAccount(number)
		transfers[number] = signMessage(&banktypes.MsgSend{
			FromAddress: accountAddress(name).String(),
			ToAddress:   recipient(number),
			Amount:      sdk.NewCoins(sdk.NewInt64Coin(denom, 1)),
		}, name, uint64(number), benchChain, 0)
	}
	var clients []*rpchttp.HTTP
	for index := range validatorCount {
		client := must(rpchttp.New("http://"+validatorHost(index)+":26657", "/websocket"))
		waitForHeight(ctx, client, 2)
		clients = append(clients, client)
	}
	start := time.Now()
	var requests sync.WaitGroup
	for first := 0; first < count; first += requestSize {
		requests.Go(func() {
			time.Sleep(time.Until(start.Add(time.Duration(first) * time.Second / time.Duration(rate))))
			broadcast(ctx, clients[first/requestSize%validatorCount], transfers[first:min(first+requestSize, count)])
		})
	}
	firstCommit, firstCount := start, 0
	for height, committed := int64(1), 0; committed < count; height++ {
		waitForHeight(ctx, clients[0], height)
		committed += must(clients[0].BlockchainInfo(ctx, height, height)).BlockMetas[0].NumTxs
		if firstCount == 0 {
			firstCommit, firstCount = time.Now(), committed
		}
	}
	throughput := max(float64(count)/time.Since(start).Seconds(), float64(count-firstCount)/time.Since(firstCommit).Seconds())
	requests.Wait()
	// A failed transfer is committed too.
	for number := 0; number < count; number += requestSize {
		checkPaid(ctx, clients[0], recipient(number))
	}
	return throughput
}

// Waits until the application has committed a height.
func waitForHeight(ctx context.Context, client *rpchttp.HTTP, height int64) {
	for {
		check(ctx.Err())
		if info, err := client.ABCIInfo(ctx); err == nil && info.Response.LastBlockHeight >= height {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func broadcast(ctx context.Context, client *rpchttp.HTTP, transfers [][]byte) {
	batch := client.NewBatch()
	for _, transfer := range transfers {
		must(batch.BroadcastTxSync(ctx, transfer))
	}
	for _, response := range must(batch.Send(ctx)) {
		if result := response.(*rpctypes.ResultBroadcastTx); result.Code != 0 {
			panic("a transfer was rejected: " + result.Log)
		}
	}
}

func checkPaid(ctx context.Context, client *rpchttp.HTTP, address string) {
	request := must((&banktypes.QueryBalanceRequest{Address: address, Denom: denom}).Marshal())
	var response banktypes.QueryBalanceResponse
	check(response.Unmarshal(must(client.ABCIQuery(ctx, "/cosmos.bank.v1beta1.Query/Balance", request)).Response.Value))
	if response.Balance == nil || response.Balance.Amount.Int64() != senderFunds+1 {
		panic(fmt.Sprintf("%s was not paid: its balance is %v", address, response.Balance))
	}
}
