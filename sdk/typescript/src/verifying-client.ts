/**
 * Client that verifies each response against a trust anchor.
 *
 * Invariant: each result is the requested one, and a verified header commits to it. A node can still
 * withhold a result, or serve a state that is up to `maxAgeMs` old.
 */

import { receiptsRoot, verifyBody } from "./block.js";
import { isEqual } from "./bytes.js";
import { type ProvedClaim, verifyClaim } from "./chain-proof.js";
import { type Client, endOfBlock, ignoreRetryable, RETRY_INTERVAL_MS, WAIT_TIMEOUT_MS } from "./client.js";
import { CodecError, ensure, VerificationError } from "./errors.js";
import * as t from "./generated/types.js";
import { LightClient, type LightClientOptions } from "./light-client.js";
import type { StreamOptions } from "./subscription.js";
import { sleep } from "./transport.js";
import type { TrustAnchor } from "./trust-anchor.js";

const MAX_AGE_MS = 60_000;
/** Time for which a stream repeats a failed request, as long as it reconnects. */
const STREAM_RETRY_MS = 300_000;
const RETRY_INTERVAL_MAX_MS = 2_000;
/** Requests for one state, if concurrent calls return later states first. */
const STATE_ATTEMPTS_MAX = 4;
const NO_RECEIPTS = receiptsRoot([]);

export interface VerifyingClientOptions extends LightClientOptions {
  /** Maximum age of a state. It must exceed the interval of empty blocks. Default: a minute. */
  maxAgeMs?: number;
}

/** Verified value, as of the block `height`. */
export interface Verified<T> {
  value: T;
  height: bigint;
}

export class VerifyingClient {
  readonly lightClient: LightClient;
  readonly #maxAge: bigint;
  /** Height of the last state result. */
  #stateHeight = 0n;

  constructor(
    /** Unverified client, to send transactions with. */
    readonly client: Client,
    anchor: TrustAnchor,
    options: VerifyingClientOptions = {},
  ) {
    this.lightClient = new LightClient(client, anchor, options);
    this.#maxAge = BigInt(options.maxAgeMs ?? MAX_AGE_MS);
  }

  /** Returns the value of a state key, or `null` if it is absent. It is never older than an earlier state result. */
  async state(key: t.StateKey): Promise<Verified<Uint8Array | null>> {
    for (let attempt = 0; attempt < STATE_ATTEMPTS_MAX; attempt++) {
      const state = await this.#proveState(key);
      if (state.height < this.#stateHeight) continue;
      this.#stateHeight = state.height;
      return state;
    }
    throw new VerificationError("stale", `the state is below height ${this.#stateHeight} of an earlier result`, true);
  }

  async account(address: t.Address): Promise<Verified<t.AccountState>> {
    const { value, height } = await this.state({ account: { address } });
    return { value: value ? t.AccountState.decode(value) : { balance: 0n, nonce: 0n }, height };
  }

  async notarization(digest: t.Hash): Promise<Verified<t.NotarizationState | null>> {
    const { value, height } = await this.state({ notarization: { digest } });
    return { value: value && t.NotarizationState.decode(value), height };
  }

  /** Returns owner, writers and number of entries of a journal. */
  async journal(journal: t.Name): Promise<Verified<t.JournalState | null>> {
    const { value, height } = await this.state({ journal: { journal } });
    return { value: value && t.JournalState.decode(value), height };
  }

  async journalEntry(journal: t.Name, index: bigint): Promise<Verified<Uint8Array>> {
    const claim = await this.#prove({ journal_entry: { journal, index } });
    checkSubject(claim.kind === "journal_entry" && claim.journal === journal && claim.index === index);
    return { value: claim.entry, height: claim.height };
  }

  /** Returns the receipt of a transaction, with the height of its block. */
  async receipt(transaction: t.TransactionId): Promise<Verified<t.Receipt>> {
    const claim = await this.#prove({ receipt: { transaction } });
    checkSubject(claim.kind === "receipt" && claim.receipt.transaction === transaction);
    return { value: claim.receipt, height: claim.height };
  }

  /** Waits for the verified receipt of a transaction. Errors prove nothing: the transaction may be in a block. */
  async wait(transaction: t.TransactionId, { timeoutMs = WAIT_TIMEOUT_MS } = {}): Promise<Verified<t.Receipt>> {
    const deadline = Date.now() + timeoutMs;
    await this.client.wait(transaction, { timeoutMs, waitFor: "provable" });
    return retry(() => this.receipt(transaction), deadline - Date.now());
  }

  /** Returns a block with its transactions; without a height, the latest. */
  async block(height?: bigint): Promise<t.Block> {
    height ??= await this.#latestHeight();
    const { block } = await this.client.block(height);
    checkSubject(block.header.height === height);
    verifyBody(block);
    await this.lightClient.verifyHeader(block.header);
    return block;
  }

  /** Streams all headers after a height; by default, after the latest. Throws `lagged` at pruned heights. */
  async *blocks({ after, signal }: StreamOptions<bigint> = {}): AsyncGenerator<t.Header> {
    let last = after ?? (await this.#latestHeight());
    for await (const item of this.client.blocks({ after: last, signal })) {
      ensure("block" in item, "lagged", `the node has pruned height ${last + 1n}; use another node`);
      const { header } = item.block;
      ensure(header.height === ++last, "out_of_order", `the node sent height ${header.height}, not ${last}`);
      await retry(() => this.lightClient.verifyHeader(header), STREAM_RETRY_MS, signal);
      yield header;
    }
  }

  /** Streams all matching events after a cursor. It verifies all receipts, so the node cannot omit one. */
  async *events(options: StreamOptions<t.Cursor> & { filter?: t.EventFilter } = {}): AsyncGenerator<t.EventRecord> {
    const { filter = {}, signal } = options;
    const after = parseCursor(options.after ?? endOfBlock(await this.#latestHeight()));
    // A header commits to the receipts of its parent.
    for await (const header of this.blocks({ after: after.height, signal })) {
      if (header.receipts_root === NO_RECEIPTS) continue;
      const height = header.height - 1n;
      const receipts = await retry(() => this.client.receipts(height), STREAM_RETRY_MS, signal);
      const message = `the receipts of block ${height} do not match the next header`;
      ensure(receiptsRoot(receipts) === header.receipts_root, "receipts_mismatch", message);
      for (const [position, { transaction, outcome }] of receipts.entries()) {
        for (const [index, event] of "applied" in outcome ? outcome.applied.events.entries() : []) {
          const isNew = height > after.height || (position - after.position || index - after.index) > 0;
          if (isNew && matchesFilter(event, filter))
            yield { cursor: `${height}.${position}.${index}`, transaction, event };
        }
      }
    }
  }

  async #proveState(key: t.StateKey): Promise<Verified<Uint8Array | null>> {
    const trustedHeight = this.lightClient.anchor.trusted.height;
    const claim = verifyClaim(await this.client.lightProof({ state: { key } }));
    checkSubject(claim.kind === "state" && isEqual(t.StateKey.encode(claim.key), t.StateKey.encode(key)));
    const { height } = claim.header;
    ensure(height >= trustedHeight, "stale", `the state is of height ${height}, below the verified ${trustedHeight}`);
    await this.lightClient.verifyHeader(claim.header);
    this.#checkAge(claim.header);
    return { value: claim.value, height: claim.height };
  }

  async #prove(subject: t.Subject): Promise<ProvedClaim> {
    const claim = verifyClaim(await this.client.lightProof(subject));
    await this.lightClient.verifyHeader(claim.header);
    return claim;
  }

  async #latestHeight(): Promise<bigint> {
    const latest = await this.lightClient.sync();
    this.#checkAge(latest);
    return latest.height;
  }

  #checkAge({ height, time }: t.Header): void {
    const age = this.lightClient.now() - time;
    ensure(age <= this.#maxAge, "too_old", `height ${height} is ${age} ms old; the limit is ${this.#maxAge}`);
  }
}

function checkSubject(isRequested: boolean): asserts isRequested {
  ensure(isRequested, "wrong_response", "the node proved another subject than the requested one");
}

function parseCursor(cursor: t.Cursor) {
  if (!/^\d+\.\d+\.\d+$/.test(cursor)) throw new CodecError(`invalid cursor ${cursor}: expected one like 7.0.2`);
  const [height, position, index] = cursor.split(".");
  return { height: BigInt(height), position: Number(position), index: Number(index) };
}

function matchesFilter(event: t.Event, { name, address }: t.EventFilter): boolean {
  const encoded = address && t.Address.encode(address);
  return (!name || event.name === name) && (!encoded || event.attributes.some(({ value }) => isEqual(value, encoded)));
}

/** Repeats a request while its error is retryable. */
async function retry<T>(request: () => Promise<T>, timeoutMs: number, signal?: AbortSignal): Promise<T> {
  const deadline = Date.now() + timeoutMs;
  for (let interval = RETRY_INTERVAL_MS; ; interval = Math.min(2 * interval, RETRY_INTERVAL_MAX_MS)) {
    try {
      return await request();
    } catch (error) {
      ignoreRetryable(error);
      if (Date.now() >= deadline || signal?.aborted) throw error;
    }
    await sleep(interval);
  }
}
