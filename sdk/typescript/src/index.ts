/** Client library of Pyralog. The guide is `docs/src/build/sdk.md`. */

export { blockId, certificateHash, receiptsRoot, summarizeReceipt, validatorsRoot, voteSignBytes } from "./block.js";
export { fromHex, fromUtf8, toHex, utf8 } from "./bytes.js";
export { formatCell } from "./cells.js";
export { type ProvedClaim, verifyChainProof } from "./chain-proof.js";
export {
  type BlockStreamItem,
  Client,
  endOfBlock,
  type EventStreamItem,
  type FinalStatus,
  type TransactionOptions,
  type WaitOptions,
} from "./client.js";
export type { Codec } from "./codec.js";
export {
  CodecError,
  DivergenceError,
  PyralogError,
  RpcError,
  TransactionError,
  TransportError,
  VerificationError,
} from "./errors.js";
export { DEVELOPMENT_RANGE_KEY } from "./generated/constants.js";
export * from "./generated/types.js";
export { hash } from "./hash.js";
export * from "./keys.js";
export { LightClient, type LightClientOptions, type Provider } from "./light-client.js";
export { merkleRoot } from "./merkle.js";
export * from "./proof-file.js";
export type { ProvedRange } from "./range-proof.js";
export type { ColumnValue, ProvedColumn, ProvedRow, RecordLogAnchor, RowVersion } from "./row-proof.js";
export type { StreamOptions } from "./subscription.js";
export * from "./transaction.js";
export type { TransportOptions } from "./transport.js";
export * from "./trust-anchor.js";
export * from "./verifying-client.js";
