package main

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	sdkmath "cosmossdk.io/math"
	"github.com/spf13/cobra"

	codectypes "github.com/cosmos/cosmos-sdk/codec/types"
	"github.com/cosmos/cosmos-sdk/crypto/keys/ed25519"
	"github.com/cosmos/cosmos-sdk/crypto/keys/secp256k1"
	sdk "github.com/cosmos/cosmos-sdk/types"
	"github.com/cosmos/cosmos-sdk/types/tx"
	"github.com/cosmos/cosmos-sdk/types/tx/signing"
	authtypes "github.com/cosmos/cosmos-sdk/x/auth/types"
	banktypes "github.com/cosmos/cosmos-sdk/x/bank/types"
	stakingtypes "github.com/cosmos/cosmos-sdk/x/staking/types"
)

const (
	denom = "stake"
	// The only account that `genesis` funds. Its account number is 0.
	sender      = "alice"
	senderFunds = 1_000_000
)

// Derives the key of an account from its name, so the key is public.
func accountKey(name string) *secp256k1.PrivKey {
	return secp256k1.GenPrivKeyFromSecret([]byte(name))
}

func accountAddress(name string) sdk.AccAddress {
	return sdk.AccAddress(accountKey(name).PubKey().Address())
}

func addressCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "address NAME",
		Short: "Print the address of an account",
		Args:  cobra.ExactArgs(1),
		Run:   func(_ *cobra.Command, args []string) { fmt.Println(accountAddress(args[0]).String()) },
	}
}

func genesisCommand(c components) *cobra.Command {
	return &cobra.Command{
		Use:   "genesis POWER PUBLIC_KEY...",
		Short: "Print the app state for validators with equal power and these hexadecimal keys",
		Args:  cobra.MinimumNArgs(2),
		Run: func(_ *cobra.Command, args []string) {
			bond := sdk.DefaultPowerReduction.MulRaw(must(strconv.ParseInt(args[0], 10, 64)))
			check(json.NewEncoder(os.Stdout).Encode(appState(c, bond, args[1:], []string{sender})))
		},
	}
}

// Returns the genesis state. The number of an account is its index in `names`.
func appState(c components, bond sdkmath.Int, publicKeys, names []string) map[string]json.RawMessage {
	owner, shares, zero := accountAddress(names[0]), sdkmath.LegacyNewDecFromInt(bond), sdkmath.LegacyZeroDec()
	staking := stakingtypes.DefaultGenesisState()
	for _, publicKey := range publicKeys {
		key := &ed25519.PubKey{Key: must(hex.DecodeString(publicKey))}
		operator := sdk.ValAddress(key.Address()).String()
		staking.Validators = append(staking.Validators, stakingtypes.Validator{
			OperatorAddress:   operator,
			ConsensusPubkey:   must(codectypes.NewAnyWithValue(key)),
			Status:            stakingtypes.Bonded,
			Tokens:            bond,
			DelegatorShares:   shares,
			UnbondingTime:     time.Unix(0, 0).UTC(),
			Commission:        stakingtypes.NewCommission(zero, zero, zero),
			MinSelfDelegation: sdkmath.ZeroInt(),
		})
		staking.Delegations = append(staking.Delegations, stakingtypes.NewDelegation(owner.String(), operator, shares))
	}
	bank := banktypes.DefaultGenesisState()
	bank.Balances = []banktypes.Balance{
		{
			Address: authtypes.NewModuleAddress(stakingtypes.BondedPoolName).String(),
			Coins:   sdk.NewCoins(sdk.NewCoin(denom, bond.MulRaw(int64(len(publicKeys))))),
		},
	}
	var accounts authtypes.GenesisAccounts
	funds := sdk.NewCoins(sdk.NewInt64Coin(denom, senderFunds))
	for number, name := range names {
		key := accountKey(name).PubKey()
		address := sdk.AccAddress(key.Address())
		accounts = append(accounts, authtypes.NewBaseAccount(address, key, uint64(number), 0))
		bank.Balances = append(bank.Balances, banktypes.Balance{Address: address.String(), Coins: funds})
	}
	state := c.builder.DefaultGenesis()
	state[authtypes.ModuleName] = c.codec.MustMarshalJSON(authtypes.NewGenesisState(authtypes.DefaultParams(), accounts))
	state[banktypes.ModuleName] = c.codec.MustMarshalJSON(bank)
	state[stakingtypes.ModuleName] = c.codec.MustMarshalJSON(staking)
	return state
}

func sendCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "send CHAIN_ID SEQUENCE RECIPIENT AMOUNT FILE",
		Short: "Write a signed bank send from " + sender + " to FILE",
		Args:  cobra.ExactArgs(5),
		Run: func(_ *cobra.Command, args []string) {
			message := &banktypes.MsgSend{
				FromAddress: accountAddress(sender).String(),
				ToAddress:   accountAddress(args[2]).String(),
				Amount:      sdk.NewCoins(sdk.NewInt64Coin(denom, must(strconv.ParseInt(args[3], 10, 64)))),
			}
			signed := signMessage(message, sender, 0, args[0], must(strconv.ParseUint(args[1], 10, 64)))
			check(os.WriteFile(args[4], signed, 0o644))
		},
	}
}

// Returns an encoded transaction of an account, signed in direct mode.
func signMessage(message sdk.Msg, name string, number uint64, chainID string, sequence uint64) []byte {
	key := accountKey(name)
	body := must((&tx.TxBody{Messages: []*codectypes.Any{must(codectypes.NewAnyWithValue(message))}}).Marshal())
	mode := &tx.ModeInfo_Single{Mode: signing.SignMode_SIGN_MODE_DIRECT}
	authInfo := must((&tx.AuthInfo{
		SignerInfos: []*tx.SignerInfo{{
			PublicKey: must(codectypes.NewAnyWithValue(key.PubKey())),
			ModeInfo:  &tx.ModeInfo{Sum: &tx.ModeInfo_Single_{Single: mode}},
			Sequence:  sequence,
		}},
		Fee: &tx.Fee{GasLimit: 200_000},
	}).Marshal())
	document := must((&tx.SignDoc{BodyBytes: body, AuthInfoBytes: authInfo, ChainId: chainID, AccountNumber: number}).Marshal())
	signatures := [][]byte{must(key.Sign(document))}
	return must((&tx.TxRaw{BodyBytes: body, AuthInfoBytes: authInfo, Signatures: signatures}).Marshal())
}
