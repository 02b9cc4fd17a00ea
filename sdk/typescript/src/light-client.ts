/**
 * Light client: verifies headers from a trust anchor, by skipping and bisection. A port of `chain/light`.
 *
 * Invariant: the trusted state only moves up, to verified headers. Failure model: less than a third of
 * the power of each trusted set is faulty within the trusting period; witnesses detect other attacks.
 */

import { blockId, hasThirds, validatorsRoot, verifyLightBlock, ZERO_HASH } from "./block.js";
import { toHex } from "./bytes.js";
import { verifyClaim } from "./chain-proof.js";
import type { Client } from "./client.js";
import { DivergenceError, ensure, PyralogError, RpcError, VerificationError } from "./errors.js";
import * as t from "./generated/types.js";
import { validatorSortKey } from "./rules.js";
import { sleep } from "./transport.js";
import type { TrustAnchor, TrustedState, TrustOptions } from "./trust-anchor.js";

/** Journal of all block ids. Entry i is the id of block i + 1. */
const BLOCK_HISTORY = "pyralog.blocks";
/** Maximum requests of one bisection. Too high: a node keeps a client busy for long. */
const REQUEST_COUNT_MAX = 1_024;
/** Maximum wait for a witness that is behind. Too low: it misses a forged height. Too high: it slows each step. */
const WITNESS_WAIT_MS = 30_000;
const WITNESS_POLL_INTERVAL_MS = 250;

/** Untrusted source of light blocks. */
export type Provider = Pick<Client, "lightBlock" | "lightProof">;

export interface LightClientOptions {
  /** Other nodes, of which at least one must confirm each header. */
  witnesses?: Provider[];
  /** Clock, in milliseconds since the Unix epoch. */
  now?: () => number;
}

export function trustedStateAfter({ header, next_validators }: t.LightBlock): TrustedState {
  return { genesis: header.genesis, height: header.height, block: blockId(header), time: header.time, next_validators };
}

function checkNotExpired({ height, time }: TrustedState, { trusting_period }: TrustOptions, now: bigint): void {
  const message = `trust in height ${height} has expired; start from a recent checkpoint`;
  ensure(trusting_period === null || now < time + trusting_period, "trust_expired", message);
}

/** Verifies a light block above the trusted state. Returns false if too few trusted validators have signed it. */
export function verifyStep(trusted: TrustedState, block: t.LightBlock, options: TrustOptions, now: bigint): boolean {
  checkNotExpired(trusted, options, now);
  const { height, time, parent, validators_root, next_validators_root } = block.header;
  const header = `the header of height ${height}`;
  ensure(height > trusted.height && time > trusted.time, "not_after", `${header} does not follow ${trusted.height}`);
  ensure(time < now + options.clock_drift, "from_future", `${header} is from the future; check the clock`);
  const signers = verifyLightBlock(trusted.genesis, block);
  const root = validatorsRoot(trusted.next_validators);
  const mayHaveSets = options.trusting_period !== null || (validators_root === root && next_validators_root === root);
  ensure(mayHaveSets, "validators_changed", `${header} names other validators than the fixed ones`);
  if (height > trusted.height + 1n) {
    return hasThirds(signers, trusted.next_validators, options.trust_level === "one_third" ? 1n : 2n);
  }
  ensure(parent === trusted.block && validators_root === root, "not_child", `${header} has another parent or set`);
  return true;
}

function applyDiff(from: t.ValidatorSet, { changed, added }: t.ValidatorSetDiff): t.ValidatorSet {
  if (changed.length + added.length === 0) return from;
  const members = [...from];
  for (const { index, power } of changed) {
    ensure(index < members.length, "wrong_response", `the validator set has no index ${index}`);
    members[index] = { ...members[index], power };
  }
  const set = [...members.filter(({ power }) => power > 0n), ...added]
    .map((member) => ({ member, order: validatorSortKey(member) }))
    .sort((a, b) => (a.order < b.order ? -1 : 1))
    .map(({ member }) => member);
  t.ValidatorSet.encode(set); // Checks the rules of a set.
  return set;
}

async function fetchBlock(provider: Provider, trusted: TrustedState, height?: bigint): Promise<t.LightBlock> {
  const block = await provider.lightBlock(height, trusted.height);
  const found = block.header.height;
  ensure(found === (height ?? found), "wrong_response", `the node returned height ${found}, not ${height}`);
  const validators = applyDiff(trusted.next_validators, block.validators);
  return { ...block, validators, next_validators: applyDiff(validators, block.next_validators) };
}

export class LightClient {
  #trusted: TrustedState;
  readonly #options: TrustOptions;
  readonly #witnesses: Provider[];
  readonly now: () => bigint;
  /** End of the queue of operations, which run one at a time. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly primary: Provider,
    anchor: TrustAnchor,
    { witnesses = [], now = Date.now }: LightClientOptions = {},
  ) {
    this.#trusted = anchor.trusted;
    this.#options = anchor.options;
    this.#witnesses = witnesses;
    this.now = () => BigInt(Math.floor(now()));
  }

  /** Latest verified state. Store it, and start from it next time. */
  get anchor(): TrustAnchor {
    return { trusted: this.#trusted, options: this.#options };
  }

  /** Verifies the latest header of the node, and trusts it from now on. */
  sync(): Promise<t.Header> {
    return this.#enqueue(async () => {
      const latest = await fetchBlock(this.primary, this.#trusted);
      if (blockId(latest.header) === this.#trusted.block) await this.#confirmTrusted();
      else this.#trusted = await this.#verifyFrom(this.#trusted, latest);
      return latest.header;
    });
  }

  /** Verifies that a header of any height is part of the chain. */
  verifyHeader(header: t.Header): Promise<void> {
    return this.#enqueue(() => this.#verifyHeader(header));
  }

  #enqueue<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(() => {
      checkNotExpired(this.#trusted, this.#options, this.now());
      return operation();
    });
    this.#queue = result.catch(() => {});
    return result;
  }

  async #verifyHeader(header: t.Header): Promise<void> {
    const { height } = header;
    if (height > this.#trusted.height) {
      this.#trusted = await this.#verifyFrom(this.#trusted, await fetchBlock(this.primary, this.#trusted, height));
    }
    const id = height === this.#trusted.height ? this.#trusted.block : await this.#earlierBlockId(height);
    ensure(id === blockId(header), "not_in_chain", `the header of height ${height} is not part of the verified chain`);
  }

  async #earlierBlockId(height: bigint): Promise<t.BlockId> {
    ensure(height > 0n, "not_in_chain", "no header has the height 0");
    if (height + 1n === this.#trusted.height) {
      // The journal of block ids lags: the state root of a header has the ids up to its grandparent.
      const { header } = await fetchBlock(this.primary, this.#trusted, height + 1n);
      await this.#verifyHeader(header);
      return header.parent;
    }
    if (!this.#options.has_block_history) {
      ensure(this.#options.trusting_period === null, "no_history", `nothing links height ${height} to the trusted one`);
      // Validators that never change have signed all headers.
      const genesis = { ...this.#trusted, height: 0n, block: ZERO_HASH, time: 0n };
      return (await this.#verifyFrom(genesis, await fetchBlock(this.primary, genesis, height))).block;
    }
    const index = height - 1n;
    const claim = verifyClaim(await this.primary.lightProof({ journal_entry: { journal: BLOCK_HISTORY, index } }));
    const isRequested = claim.kind === "journal_entry" && claim.journal === BLOCK_HISTORY && claim.index === index;
    const isRecent = claim.header.height >= this.#trusted.height;
    ensure(isRequested && isRecent, "wrong_response", `the node returned no recent proof of block ${height}`);
    await this.#verifyHeader(claim.header);
    return toHex(claim.entry);
  }

  /** Verifies a block through the primary, and compares it with all witnesses. */
  async #verifyFrom(trusted: TrustedState, target: t.LightBlock): Promise<TrustedState> {
    await this.#bisect(this.primary, trusted, target);
    const failures = [];
    for (const [index, witness] of this.#witnesses.entries()) {
      try {
        const other = await conflictingBlock(witness, trusted, target.header);
        if (!other) continue;
        await this.#bisect(witness, trusted, other);
      } catch (error) {
        if (!(error instanceof PyralogError)) throw error;
        failures.push(error);
        continue;
      }
      throw new DivergenceError(target.header.height, index);
    }
    this.#checkConfirmed(target.header.height, failures);
    return trustedStateAfter(target);
  }

  /** Compares the trusted header with all witnesses, which may be new. */
  async #confirmTrusted(): Promise<void> {
    const { height, block } = this.#trusted;
    const failures = [];
    for (const witness of this.#witnesses) {
      try {
        const { header } = await fetchBlock(witness, this.#trusted, height);
        ensure(blockId(header) === block, "not_in_chain", `the witness has another header of height ${height}`);
      } catch (error) {
        if (!(error instanceof PyralogError)) throw error;
        failures.push(error);
      }
    }
    this.#checkConfirmed(height, failures);
  }

  #checkConfirmed(height: bigint, failures: PyralogError[]): void {
    if (failures.length === 0 || failures.length < this.#witnesses.length) return;
    const message = `no witness confirms height ${height}; the first one: ${failures[0].message}`;
    throw new VerificationError("unconfirmed", message, true);
  }

  async #bisect(provider: Provider, trusted: TrustedState, target: t.LightBlock): Promise<void> {
    const pending = [target];
    for (let requestCount = 0; pending.length > 0;) {
      const block = pending.at(-1)!;
      if (verifyStep(trusted, block, this.#options, this.now())) {
        trusted = trustedStateAfter(pending.pop()!);
        continue;
      }
      const message = "the validators have changed too much; start from a recent checkpoint";
      ensure(++requestCount <= REQUEST_COUNT_MAX, "too_many_steps", message);
      pending.push(await fetchBlock(provider, trusted, (trusted.height + block.header.height) / 2n));
    }
  }
}

/** Returns an unverified block of a witness that conflicts with a header, if it has one. */
async function conflictingBlock(witness: Provider, trusted: TrustedState, header: t.Header) {
  const deadline = performance.now() + WITNESS_WAIT_MS;
  for (;;) {
    try {
      const other = await fetchBlock(witness, trusted, header.height);
      return blockId(other.header) === blockId(header) ? undefined : other;
    } catch (error) {
      if (!(error instanceof RpcError && error.reason === "not_committed")) throw error;
      // A forged header may have a height that the chain never reaches in time.
      const latest = await fetchBlock(witness, trusted);
      if (latest.header.height < header.height && latest.header.time >= header.time) return latest;
      if (performance.now() >= deadline) throw error;
      await sleep(WITNESS_POLL_INTERVAL_MS);
    }
  }
}
