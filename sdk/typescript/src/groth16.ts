/** Groth16 verification over BN254, with points compressed in the format of arkworks. */

import { bn254 } from "@noble/curves/bn254.js";
import { fromLittleEndian } from "./bytes.js";
import { Reader, u64 } from "./codec.js";
import { CodecError, ensure } from "./errors.js";

const { Fp, Fp2, Fp12 } = bn254.fields;
const [G1, G2] = [bn254.G1.Point, bn254.G2.Point];
/** Flag in the last 32 bytes of a point: its y is the larger of the two roots. */
const LARGER_Y = 1n << 255n;

/** Builds a point, and rejects the identity and everything outside the group. */
function decompress<P extends { assertValidity(): void }>(x: bigint[], build: () => P): P {
  try {
    // The flag of the identity is above the modulus.
    if (x.some((part) => part >= Fp.ORDER)) throw new RangeError();
    const point = build();
    point.assertValidity();
    return point;
  } catch {
    throw new CodecError("invalid point of BN254");
  }
}

function readG1(reader: Reader) {
  const flagged = fromLittleEndian(reader.read(32));
  const x = flagged % LARGER_Y;
  return decompress([x], () => {
    const y = Fp.sqrt(Fp.add(Fp.pow(x, 3n), G1.CURVE().b));
    return G1.fromAffine({ x, y: y > Fp.neg(y) === flagged >= LARGER_Y ? y : Fp.neg(y) });
  });
}

function readG2(reader: Reader) {
  const [c0, flagged] = [reader.read(32), reader.read(32)].map(fromLittleEndian);
  const x = { c0, c1: flagged % LARGER_Y };
  return decompress([x.c0, x.c1], () => {
    const y = Fp2.sqrt(Fp2.add(Fp2.pow(x, 3n), G2.CURVE().b));
    const isLarger = (y.c1 || y.c0) > Fp.neg(y.c1 || y.c0);
    return G2.fromAffine({ x, y: isLarger === flagged >= LARGER_Y ? y : Fp2.neg(y) });
  });
}

/** Reports whether a proof of 128 bytes is valid for a verifying key and public inputs. */
export function verifyGroth16(key: Uint8Array, proof: Uint8Array, inputs: bigint[]): boolean {
  let reader = new Reader(key);
  const [alpha, beta, gamma, delta] = [readG1(reader), readG2(reader), readG2(reader), readG2(reader)];
  const count = u64.read(reader);
  const sum = inputs.reduce((total, input) => total.add(readG1(reader).multiplyUnsafe(input)), readG1(reader));
  const fits = count === BigInt(inputs.length + 1) && reader.isEmpty;
  ensure(fits, "invalid_verifying_key", `the verifying key does not have ${inputs.length} inputs`);
  const isForgeable = [gamma, G2.BASE].some((point) => delta.equals(point) || delta.equals(point.negate()));
  ensure(!isForgeable, "invalid_verifying_key", "the verifying key has no phase-2 contribution");

  reader = new Reader(proof);
  const [a, b, c] = [readG1(reader), readG2(reader), readG1(reader)];
  const pairs = [
    { g1: a.negate(), g2: b },
    { g1: alpha, g2: beta },
    { g1: sum, g2: gamma },
    { g1: c, g2: delta },
  ];
  return Fp12.eql(bn254.pairingBatch(pairs.filter(({ g1 }) => !g1.is0())), Fp12.ONE);
}
