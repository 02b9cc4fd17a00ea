// Command cosmos is a minimal Cosmos SDK application with the modules auth, bank and staking.
// Its `start` command is that of the SDK.
package main

import (
	"os"

	runtimev1alpha1 "cosmossdk.io/api/cosmos/app/runtime/v1alpha1"
	appv1alpha1 "cosmossdk.io/api/cosmos/app/v1alpha1"
	authmodulev1 "cosmossdk.io/api/cosmos/auth/module/v1"
	bankmodulev1 "cosmossdk.io/api/cosmos/bank/module/v1"
	consensusmodulev1 "cosmossdk.io/api/cosmos/consensus/module/v1"
	genutilmodulev1 "cosmossdk.io/api/cosmos/genutil/module/v1"
	stakingmodulev1 "cosmossdk.io/api/cosmos/staking/module/v1"
	txconfigv1 "cosmossdk.io/api/cosmos/tx/config/v1"
	"cosmossdk.io/core/appconfig"
	"cosmossdk.io/depinject"
	"cosmossdk.io/log/v2"
	cmtcfg "github.com/cometbft/cometbft/config"
	dbm "github.com/cosmos/cosmos-db"
	"github.com/spf13/cobra"

	"github.com/cosmos/cosmos-sdk/baseapp"
	"github.com/cosmos/cosmos-sdk/client"
	"github.com/cosmos/cosmos-sdk/client/flags"
	"github.com/cosmos/cosmos-sdk/codec"
	codectypes "github.com/cosmos/cosmos-sdk/codec/types"
	"github.com/cosmos/cosmos-sdk/runtime"
	"github.com/cosmos/cosmos-sdk/server"
	svrcmd "github.com/cosmos/cosmos-sdk/server/cmd"
	servertypes "github.com/cosmos/cosmos-sdk/server/types"

	_ "github.com/cosmos/cosmos-sdk/x/auth"
	_ "github.com/cosmos/cosmos-sdk/x/auth/tx/config"
	_ "github.com/cosmos/cosmos-sdk/x/bank"
	_ "github.com/cosmos/cosmos-sdk/x/consensus"
	_ "github.com/cosmos/cosmos-sdk/x/genutil"
	_ "github.com/cosmos/cosmos-sdk/x/staking"
)

func appConfig() depinject.Config {
	return appconfig.Compose(&appv1alpha1.Config{Modules: []*appv1alpha1.ModuleConfig{
		{Name: "runtime", Config: appconfig.WrapAny(&runtimev1alpha1.Module{
			AppName:       "cosmos",
			PreBlockers:   []string{"auth"},
			BeginBlockers: []string{"staking"},
			EndBlockers:   []string{"staking", "bank"},
			InitGenesis:   []string{"auth", "bank", "staking", "genutil", "consensus"},
			OverrideStoreKeys: []*runtimev1alpha1.StoreKeyConfig{
				{ModuleName: "auth", KvStoreKey: "acc"},
			},
		})},
		{Name: "auth", Config: appconfig.WrapAny(&authmodulev1.Module{
			Bech32Prefix: "cosmos",
			ModuleAccountPermissions: []*authmodulev1.ModuleAccountPermission{
				{Account: "fee_collector"},
				{Account: "bonded_tokens_pool", Permissions: []string{"burner", "staking"}},
				{Account: "not_bonded_tokens_pool", Permissions: []string{"burner", "staking"}},
			},
		})},
		{Name: "bank", Config: appconfig.WrapAny(&bankmodulev1.Module{})},
		{Name: "staking", Config: appconfig.WrapAny(&stakingmodulev1.Module{})},
		{Name: "genutil", Config: appconfig.WrapAny(&genutilmodulev1.Module{})},
		{Name: "consensus", Config: appconfig.WrapAny(&consensusmodulev1.Module{})},
		{Name: "tx", Config: appconfig.WrapAny(&txconfigv1.Config{})},
	}})
}

// Components that dependency injection builds from the configuration.
type components struct {
	builder  *runtime.AppBuilder
	codec    codec.Codec
	registry codectypes.InterfaceRegistry
	txConfig client.TxConfig
}

func buildComponents(logger log.Logger) components {
	var c components
	config := depinject.Configs(appConfig(), depinject.Supply(logger))
	check(depinject.Inject(config, &c.builder, &c.codec, &c.registry, &c.txConfig))
	return c
}

const optimisticFlag = "optimistic-execution"

func newApp(logger log.Logger, db dbm.DB, options servertypes.AppOptions) servertypes.Application {
	baseOptions := server.DefaultBaseappOptions(options)
	if options.Get(optimisticFlag) == true {
		baseOptions = append(baseOptions, baseapp.SetOptimisticExecution())
	}
	app := buildComponents(logger).builder.Build(db, baseOptions...)
	check(app.Load(true))
	return app
}

func main() {
	const defaultHome = "cosmos-home"
	c := buildComponents(log.NewNopLogger())
	start := server.StartCmd(newApp, defaultHome)
	start.Flags().String(flags.FlagChainID, "", "Chain id, in place of that in config/genesis.json")
	start.Flags().Bool(optimisticFlag, false, "Execute a block while the validators vote on it")
	start.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		context := client.Context{}.WithCodec(c.codec).WithInterfaceRegistry(c.registry).
			WithTxConfig(c.txConfig).WithViper("COSMOS")
		check(client.SetCmdClientContextHandler(context, cmd))
		return server.InterceptConfigsPreRunHandler(cmd, "", nil, cmtcfg.DefaultConfig())
	}
	root := &cobra.Command{Use: "cosmos", SilenceUsage: true}
	root.AddCommand(start, genesisCommand(c), addressCommand(), sendCommand(), networkCommand(c), loadCommand())
	if svrcmd.Execute(root, "COSMOS", defaultHome) != nil {
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
