/** RPC client. It trusts the node; `VerifyingClient` does not. */

import type { Codec } from "./codec.js";
import { PyralogError, RpcError, TransactionError } from "./errors.js";
import { Methods } from "./generated/methods.js";
import * as t from "./generated/types.js";
import { addressOf, type SigningKey } from "./keys.js";
import { type StreamOptions, subscribe } from "./subscription.js";
import { signTransaction, transactionId } from "./transaction.js";
import { post, sleep, type TransportOptions, unwrap } from "./transport.js";

export const WAIT_TIMEOUT_MS = 60_000;
/** Duration of one long poll; below the request timeout. */
const POLL_MS = 5_000;
export const RETRY_INTERVAL_MS = 100;
const SIGNATURE_BYTES = 64;
/** Simulations during which a pending transaction of the sender may become final. */
const NONCE_ATTEMPTS_MAX = 16;
/** Factor by which the base fee may rise before the transaction is in a block. */
const BASE_FEE_MARGIN = 2n;
/** Most that a node can make a client tip: 0.01 tokens. */
const DEFAULT_TIP_MAX = 10_000_000n;
/** First compute limit of a simulation. Too low: most transactions need several simulations. */
const COMPUTE_GUESS = 500_000n;
/** Reasons that a simulation may give only because its compute limit, and so its fee limit, is too high. */
const LIMIT_TOO_HIGH = /^(cannot_pay|fee_too_low|no_compute_left|balance_too_low|balance_below_deposit)$/;

export interface TransactionOptions {
  /** Default: 0; if blocks are full, what the node suggests. */
  tip?: bigint;
  /** Default: the next nonce, including pending transactions. */
  nonce?: bigint;
  /** Default: the fee at twice the current base fee. */
  feeMax?: bigint;
  /** Default: the result of a simulation. With a value, nothing is simulated. */
  computeMax?: bigint;
  /** Number of blocks until the transaction expires. Default: 100. */
  validFor?: bigint;
}

export interface WaitOptions {
  timeoutMs?: number;
  /** `provable` also waits for the header that commits to the receipt. */
  waitFor?: t.WaitFor;
}

export type FinalStatus = Extract<t.TransactionStatus, { status: "final" }>;
export type EventStreamItem = Exclude<t.EventItem, { ended: unknown }>;
export type BlockStreamItem = Exclude<t.BlockItem, { ended: unknown }>;

/** Returns the cursor after all events of a block. */
export function endOfBlock(height: bigint): t.Cursor {
  return `${height}.4294967295.4294967295`;
}

/** Client of one node, at `http://…` or `https://…`. Streams use a WebSocket to the same URL. */
export class Client extends Methods {
  constructor(
    readonly url: string,
    private readonly options: TransportOptions = {},
  ) {
    super();
  }

  async call<T>(method: string, parameters: [Codec<any>, unknown][], result: Codec<T>): Promise<T> {
    const params = parameters.map(([codec, value]) => (value === undefined ? null : codec.toJson(value)));
    return result.fromJson(unwrap(await post(this.url, method, params, this.options)));
  }

  /** Builds a body that is ready to be signed. Throws a `TransactionError` if it would fail. */
  async prepare(
    from: t.PublicKey | SigningKey,
    actions: t.Action[],
    options: TransactionOptions = {},
  ): Promise<t.TransactionBody> {
    const sender = publicKeyOf(from);
    let compute = options.computeMax;
    if (compute === undefined) {
      const { receipt, failure } = await this.simulate(from, actions, options);
      if ("failed" in receipt.outcome) {
        const { action, code } = receipt.outcome.failed;
        throw new TransactionError(failure ?? `code_${code}`, `action ${action} would fail: ${failure}`);
      }
      // The compute of a transaction does not depend on the state, so the simulated value is exact.
      compute = receipt.compute_used;
    }
    const nonce = options.nonce ?? (await this.nextNonce(addressOf(sender)));
    return buildBody(await this.status(), { sender, nonce, actions, compute }, options);
  }

  /** Simulates actions on the last block, without the sender's pending transactions. SQL needs the signing key. */
  async simulate(
    from: t.PublicKey | SigningKey,
    actions: t.Action[],
    options: TransactionOptions = {},
  ): Promise<t.SimulationResult> {
    const sender = publicKeyOf(from);
    for (let attempt = 1; ; attempt++) {
      // A simulation accepts only the current nonce, which changes when a pending transaction becomes final.
      const [status, { nonce }] = await Promise.all([this.status(), this.account(addressOf(sender))]);
      const simulateWith = (compute: bigint) => {
        const body = buildBody(status, { sender, nonce, actions, compute }, options);
        return this.simulateTransaction(body, simulationConsent(from, body));
      };
      try {
        return await (options.computeMax === undefined
          ? searchCompute(simulateWith)
          : simulateWith(options.computeMax));
      } catch (error) {
        if (!(error instanceof RpcError && error.reason === "nonce_too_low") || attempt === NONCE_ATTEMPTS_MAX)
          throw error;
      }
    }
  }

  /** Prepares, signs and submits a transaction. Await it before you send the next one of the same key. */
  async send(key: SigningKey, actions: t.Action[], options?: TransactionOptions): Promise<t.TransactionId> {
    return this.submit(signTransaction(await this.prepare(key, actions, options), key));
  }

  /** Submits a transaction, and returns its locally computed id. Submitting it again is safe. */
  async submit(transaction: t.Transaction): Promise<t.TransactionId> {
    await this.submitTransaction(transaction);
    return transactionId(transaction.body);
  }

  /** Waits until a transaction is in a block, where it may have failed: check `failure`. */
  async wait(id: t.TransactionId, { timeoutMs = WAIT_TIMEOUT_MS, waitFor }: WaitOptions = {}): Promise<FinalStatus> {
    const deadline = Date.now() + timeoutMs;
    do {
      const pollMs = BigInt(Math.ceil(Math.max(0, Math.min(POLL_MS, deadline - Date.now()))));
      const status = await this.waitTransaction(id, pollMs, waitFor).catch(ignoreRetryable);
      if (status?.status === "final" && (status.provable || waitFor !== "provable")) return status;
      if (status?.status === "rejected" || status?.status === "evicted") {
        throw new TransactionError(status.reason, status.message, status.retryable);
      }
      if (status?.status === "replaced" || status?.status === "expired") {
        throw new TransactionError(status.status, `transaction ${id} is ${status.status}`);
      }
      await sleep(RETRY_INTERVAL_MS);
    } while (Date.now() < deadline);
    throw new TransactionError("timeout", `transaction ${id} is not final after ${timeoutMs} ms`, true);
  }

  /** Streams events after a cursor, once and in order, also across reconnects. Default: from the next block. */
  async *events(options: StreamOptions<t.Cursor> & { filter?: t.EventFilter } = {}): AsyncGenerator<EventStreamItem> {
    let after = options.after ?? endOfBlock((await this.status()).height);
    const params = () => [t.EventFilter.toJson(options.filter ?? {}), after];
    for await (const json of subscribe(this.url, "pyralog_subscribeEvents", params, { ...this.options, ...options })) {
      const item = t.EventItem.fromJson(json) as EventStreamItem;
      after = "event" in item ? item.event.cursor : endOfBlock(item.lagged.to);
      yield item;
    }
  }

  /** Streams blocks after a height, once and in order, also across reconnects. Default: from the next block. */
  async *blocks(options: StreamOptions<bigint> = {}): AsyncGenerator<BlockStreamItem> {
    let after = options.after ?? (await this.status()).height;
    const params = () => [t.Height.toJson(after)];
    const transport = { ...this.options, ...options, isRegular: true };
    for await (const json of subscribe(this.url, "pyralog_subscribeBlocks", params, transport)) {
      const item = t.BlockItem.fromJson(json) as BlockStreamItem;
      after = "block" in item ? item.block.header.height : item.lagged.to;
      yield item;
    }
  }
}

function buildBody(
  status: t.NodeStatus,
  { compute, ...content }: { sender: t.PublicKey; nonce: bigint; actions: t.Action[]; compute: bigint },
  { tip, validFor = 100n, feeMax }: TransactionOptions,
): t.TransactionBody {
  const body: t.TransactionBody = {
    ...content,
    version: "v1",
    genesis: status.genesis,
    valid_until: status.height + validFor,
    fee_max: 0n,
    tip: 0n,
    compute_max: compute,
    work: null,
  };
  const bytes = BigInt(t.TransactionBody.encode(body).length + SIGNATURE_BYTES);
  const suggested = status.suggested_tip * (bytes + compute);
  tip ??= suggested < DEFAULT_TIP_MAX ? suggested : DEFAULT_TIP_MAX;
  return { ...body, tip, fee_max: feeMax ?? BASE_FEE_MARGIN * status.base_fee * (bytes + compute) + tip };
}

/**
 * Simulates with a compute limit that suffices, and whose fee the sender can reserve. Searching for
 * it, usually in one step, saves a copy of the chain's table of costs.
 */
async function searchCompute(
  simulateWith: (compute: bigint) => Promise<t.SimulationResult>,
): Promise<t.SimulationResult> {
  let [low, high, compute] = [0n, 1n << 40n, COMPUTE_GUESS];
  let verdict: t.SimulationResult | RpcError | undefined;
  while (high - low > 1n) {
    const result = await simulateWith(compute).catch((error) => {
      if (error instanceof RpcError) return error;
      throw error;
    });
    const reason = result instanceof RpcError ? result.reason : (result.failure ?? "");
    const used = result instanceof RpcError ? 0n : result.receipt.compute_used;
    if (reason === "compute_exceeded" || reason === "too_little_compute") {
      [low, verdict] = [compute, verdict ?? result];
    } else {
      [high, verdict] = [compute, result];
      if (!LIMIT_TOO_HIGH.test(reason) || used === compute) break;
    }
    const middle = (low + high) / 2n;
    compute = used > low && used < high ? used : low > 0n && 4n * low < middle ? 4n * low : middle;
  }
  if (verdict instanceof RpcError) throw verdict;
  return verdict!;
}

/** Rethrows an error, unless the same request may succeed later. */
export function ignoreRetryable(error: unknown): undefined {
  if (!(error instanceof PyralogError && error.retryable)) throw error;
}

function publicKeyOf(key: t.PublicKey | SigningKey): t.PublicKey {
  return typeof key === "string" ? key : key.publicKey;
}

/** Returns the signature that a simulation of SQL needs. It is not valid for the transaction. */
function simulationConsent(key: t.PublicKey | SigningKey, body: t.TransactionBody): t.Signature | undefined {
  if (typeof key === "string" || !body.actions.some((action) => "sql" in action)) return undefined;
  return key.sign(new TextEncoder().encode(`pyralog text v1\0simulate ${transactionId(body)}`));
}
