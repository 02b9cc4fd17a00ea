/** Trust anchors, as `pyralog light trust-anchor` prints them. */

import { boolean, option, struct, type ValueOf, variants } from "./codec.js";
import * as t from "./generated/types.js";

/** Root of trust: a block with the next validators, and the security parameters of the network. */
export const TrustAnchor = struct({
  trusted: struct({
    genesis: t.GenesisHash,
    height: t.Height,
    block: t.BlockId,
    time: t.TimestampMs,
    next_validators: t.ValidatorSet,
  }),
  options: struct({
    trusting_period: option(t.DurationMs),
    trust_level: variants({ one_third: null, two_thirds: null }),
    clock_drift: t.DurationMs,
    has_block_history: boolean,
  }),
});
export type TrustAnchor = ValueOf<typeof TrustAnchor>;
export type TrustedState = TrustAnchor["trusted"];
export type TrustOptions = TrustAnchor["options"];
