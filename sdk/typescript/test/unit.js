/** Tests with vectors; they need no node. */

import * as sdk from "@pyralog/sdk";
import { trustedStateAfter, verifyStep } from "../dist/light-client.js";
import { validatorSortKey } from "../dist/rules.js";
import { subscribe } from "../dist/subscription.js";
import { unwrap } from "../dist/transport.js";
import { equal, fails } from "./assert.js";

const { fromHex, toHex, SigningKey } = sdk;

export default async function (test, { read }) {
  const readJson = async (path) => JSON.parse(await read(path));
  const golden = await readJson("primitives/testdata/golden.json");
  const vectors = await readJson("sdk/tests/vectors.json");
  const codecOf = (name) => {
    const known = vectors.golden_types.find(([pattern]) => name.match(pattern));
    return sdk[known?.[1] ?? name.replace(/(?:^|_)(.)/g, (_, letter) => letter.toUpperCase())];
  };
  const encodings = Object.entries(golden)
    .filter(([name]) => name.startsWith("encoding/") && !vectors.golden_without_type.includes(name.slice(9)))
    .map(([name, { encoded, json }]) => ({ name, codec: codecOf(name.slice(9)), bytes: fromHex(encoded), json }));
  const sample = (name) => codecOf(name).fromJson(golden[`encoding/${name}`].json);
  const { genesis } = sample("header");

  test("codec reproduces the golden encodings", () => {
    for (const { name, codec, bytes, json } of encodings) {
      equal(codec.toJson(codec.decode(bytes)), json, name);
      equal(toHex(codec.encode(codec.fromJson(json))), toHex(bytes), name);
    }
  });

  test("decoder accepts only canonical bytes", async () => {
    for (const { name, codec, bytes } of encodings) {
      await fails(() => codec.decode(Uint8Array.of(...bytes, 0)), "malformed", name);
      for (let index = 0; index < bytes.length; index += 1 + (bytes.length >> 5)) {
        await fails(() => codec.decode(bytes.subarray(0, index)), "malformed", name);
        const changed = bytes.with(index, bytes[index] ^ (1 << (index % 8)));
        try {
          equal(toHex(codec.encode(codec.decode(changed))), toHex(changed), name);
        } catch (error) {
          if (!(error instanceof sdk.CodecError)) throw error;
        }
      }
    }
  });

  test("codec rejects invalid values", async () => {
    for (const [type, json] of vectors.invalid_json) await fails(() => sdk[type].fromJson(json), "malformed", type);
    for (const [type, hex] of vectors.invalid_bytes)
      await fails(() => sdk[type].decode(fromHex(hex)), "malformed", type);
    const actions = Array(5).fill({ append: { journal: "a", entry: new Uint8Array(65_536) } });
    await fails(() => sdk.TransactionBody.encode({ ...sample("transaction_body"), actions }), "malformed");
    await fails(() => sdk.Amount.encode(1), "malformed");
  });

  test("ids, roots and signatures are the golden ones", () => {
    const [key, body, block] = [
      new SigningKey(new Uint8Array(32).fill(1)),
      sample("transaction_body"),
      sample("block"),
    ];
    const vote = { kind: "precommit", height: 41n, round: 1n, value: sdk.blockId(block.header) };
    const found = {
      "id/public_key_of_seed_01": key.publicKey,
      "id/address_of_seed_01": key.address,
      "id/transaction": sdk.transactionId(body),
      "id/signed_transaction": sdk.signedTransactionId(sdk.signTransaction(body, key)),
      "id/block": sdk.blockId(block.header),
      "id/certificate": sdk.certificateHash(block.parent_certificate),
      "hash/genesis_of_empty": toHex(sdk.hash("genesis")),
      "root/validators": sdk.validatorsRoot(sample("validator_set")),
      "root/empty_range": sdk.merkleRoot([]),
      "root/range_of_11": sdk.merkleRoot(Array.from({ length: 11 }, (_, index) => new Uint8Array(20).fill(index))),
      "sign_bytes/transaction": toHex(sdk.transactionSignBytes(body)),
      "sign_bytes/vote": toHex(sdk.voteSignBytes(genesis, vote)),
    };
    for (const [name, value] of Object.entries(found)) equal(value, golden[name], name);
    equal(sdk.summarizeReceipt(sample("receipt")), sample("receipt_summary"));
    const { registration } = sample("transaction_body_of_membership").actions[0].staking.create_validator;
    equal(
      sdk.signRegistration(genesis, "Erin", new SigningKey(new Uint8Array(32).fill(11)), key.address),
      registration,
    );
  });

  test("golden proofs verify, and fail after a flipped bit", async () => {
    const anchor = { trusted: { genesis, height: 0n, next_validators: sample("validator_set") } };
    for (const { name, bytes } of encodings.filter(({ name }) => name.includes("chain_proof"))) {
      equal(sdk.verifyProofFile(bytes, anchor).header.height, 42n);
      for (let index = 0; index < bytes.length; index += 7) {
        const changed = bytes.with(index, bytes[index] ^ (1 << (index % 8)));
        await fails(() => sdk.verifyProofFile(changed, anchor), undefined, `${name} at ${index}`);
      }
    }
  });

  test("signatures follow ZIP-215", async () => {
    for (const file of ["rfc8032", "small-order", "speccheck"]) {
      for (const vector of await readJson(`primitives/testdata/outside/ed25519-${file}.json`)) {
        const { public_key, message, signature, secret_key, zip215 = true } = vector;
        equal(sdk.verifySignature(public_key, fromHex(message), signature), zip215, signature);
        if (secret_key) equal(new SigningKey(fromHex(secret_key)).sign(fromHex(message)), signature);
        if (file !== "speccheck") equal(sdk.isStrongKey(public_key), file === "rfc8032");
      }
    }
  });

  test("keys derive as specified", async () => {
    const words = " Legal winner thank year wave sausage worth useful legal winner thank\nyellow";
    equal(SigningKey.fromMnemonic(words).address, "pyr1gwl9cnkyupvh5z0qvul5s2c0ysaxn6pk6twz86");
    for (const { seed, chains } of await readJson("primitives/keys/testdata/outside/slip10-ed25519.json")) {
      for (const chain of chains) equal(`00${SigningKey.derive(fromHex(seed), chain.path).publicKey}`, chain.public);
    }
    equal(SigningKey.fromMnemonic(words, 0, "\u00e9").address, SigningKey.fromMnemonic(words, 0, "e\u0301").address);
    SigningKey.fromMnemonic(sdk.generateMnemonic());
    await fails(() => SigningKey.fromMnemonic(words.replace("yellow", "year")), "malformed");
    for (const path of ["m/0", "m/0h", "m/01'", "m/2147483648'"]) {
      await fails(() => SigningKey.derive(new Uint8Array(16), path), "malformed");
    }
  });

  test("amounts convert exactly", async () => {
    for (const [text, units] of Object.entries({ 0: 0n, 10: 10n ** 10n, 1.5: 1_500_000_000n, "0.000000001": 1n })) {
      equal([sdk.parseTokens(text), sdk.formatTokens(units)], [units, text]);
    }
    await fails(() => sdk.parseTokens("0.0000000001"), "malformed");
  });

  test("cells have the text of PostgreSQL", async () => {
    for (const line of (await read("cluster/types/testdata/golden.txt")).trim().split("\n")) {
      const [type, text, cell] = line.split(/ {2,}/);
      equal(sdk.formatCell(type, fromHex(cell)).trimEnd(), text.replace("1e100", `1${"0".repeat(100)}`), type);
    }
    equal(sdk.formatCell("numeric", fromHex("0040ffffffff01")), null);
    equal(sdk.formatCell("integer[]", fromHex("0100ffffffff01000000")), null);
  });

  test("cells with a huge text have none", () => {
    const number = "030200e803"; // 1,002 characters.
    const list = (count) => {
      const length = toHex(new Uint8Array(Uint32Array.of(5 * count).buffer));
      return fromHex(`05${length}${number.repeat(count)}`);
    };
    equal(sdk.formatCell("jsonb", list(2)).length, 2_008);
    equal(sdk.formatCell("jsonb", list(17_000)), null);
    equal(sdk.formatCell("numeric[]", fromHex(`01000050000001000000${"02000000e803".repeat(0x5000)}`)), null);
  });

  test("error response with objects for strings is an RpcError", async () => {
    const object = { toString: 1 };
    await fails(() => unwrap({ error: { code: object, message: object, data: { reason: object } } }), "unknown");
  });

  test("subscription closes its socket when the queue has too many bytes", async () => {
    const data = JSON.stringify({ method: "item", params: { result: "x".repeat(1 << 20) } });
    let [sentCount, isClosed, limit] = [0, false, undefined];
    class WebSocket {
      constructor(_url, _protocols, { maxPayload }) {
        limit = maxPayload;
        queueMicrotask(() => {
          for (; !isClosed && sentCount < 100; sentCount++) this.onmessage({ data });
        });
      }
      close() {
        isClosed = true;
      }
    }
    const stream = subscribe("http://node", "subscribe", () => [], { WebSocket });
    await stream.next();
    await stream.return();
    equal([sentCount, limit], [8, 16 << 20]);
  });

  test("light client agrees with the traces of the Tendermint model", async () => {
    const keys = Array.from({ length: 100 }, (_, index) => new SigningKey(new Uint8Array(32).fill(index)));
    const members = keys.map((key) => ({ key: key.publicKey, power: 1n, signer: key }));
    const ordered = members.toSorted((a, b) => (validatorSortKey(a) < validatorSortKey(b) ? -1 : 1));
    const setOf = (numbers) => ordered.filter((member) => numbers.includes(members.indexOf(member)));
    const traces = await readJson("chain/light/testdata/outside/tendermint-rs.json");
    // Traces with 100 validators repeat the cases of the others, and take long.
    for (const { name, trusting_period, trusted: first, steps } of traces.filter(
      ({ name }) => !name.startsWith("MC100"),
    )) {
      const options = { trusting_period: BigInt(trusting_period), trust_level: "one_third", clock_drift: 1_000n };
      const next_validators = setOf(first.next_validators);
      let trusted = {
        genesis,
        height: BigInt(first.height),
        block: genesis,
        time: BigInt(first.time),
        next_validators,
      };
      for (const step of steps) {
        const [validators, next_validators, signers] = [step.validators, step.next_validators, step.signers].map(setOf);
        const header = {
          ...sample("header"),
          height: BigInt(step.height),
          time: BigInt(step.time),
          parent: trusted.block,
          validators_root: sdk.validatorsRoot(validators),
          next_validators_root: sdk.validatorsRoot(next_validators),
        };
        const vote = { kind: "precommit", height: header.height, round: 0n, value: sdk.blockId(header) };
        const bitmap = new Uint8Array(Math.ceil(validators.length / 8));
        validators.forEach((member, index) => (bitmap[index >> 3] |= signers.includes(member) << (index % 8)));
        const signatures = signers.map(({ signer }) => signer.sign(sdk.voteSignBytes(genesis, vote)));
        const block = {
          header,
          certificate: { quorum: { ...vote, signers: bitmap, signatures } },
          validators,
          next_validators,
        };
        const verify = () => verifyStep(trusted, block, options, BigInt(step.now));
        if (step.verdict === "INVALID") await fails(verify, undefined, name);
        else equal(verify(), step.verdict === "SUCCESS", name);
        if (step.verdict === "SUCCESS") trusted = trustedStateAfter(block);
      }
    }
  });
}
