/** Tests against real nodes and the malicious proxy; `sdk/tests/with-networks.js` provides the cases. */

import * as sdk from "@pyralog/sdk";
import { equal, fails } from "./assert.js";

const { Client, SigningKey, TrustAnchor, VerifyingClient } = sdk;
const LONG_LIVED = { validFor: 900n };

/** Returns the next items of a stream, and leaves it open. */
async function next(stream, count) {
  const items = [];
  while (items.length < count) items.push((await stream.next()).value);
  return items;
}

/** Returns the first items of a stream, and closes it. */
function first(stream, count) {
  return next(stream, count).finally(() => stream.return());
}

const describeReceipt = ({ height, value }) => `${height} ${value.fee_paid}`;

const OPERATIONS = {
  account: async (client, { address }) => `${(await client.account(address)).value.balance}`,
  "account after sync": async (client, facts) => (await client.lightClient.sync()) && OPERATIONS.account(client, facts),
  state: async (client, { journal }) =>
    sdk.fromUtf8((await client.state({ entry: { namespace: journal, key: sdk.utf8("key") } })).value),
  notarization: async (client, { digest }) => (await client.notarization(digest)).value?.by,
  absence: async (client, { unknownDigest }) => (await client.notarization(unknownDigest)).value ?? "absent",
  "journal entry": async (client, { journal }) => sdk.fromUtf8((await client.journalEntry(journal, 1n)).value),
  receipt: async (client, { transaction }) => describeReceipt(await client.receipt(transaction)),
  wait: async (client, { transaction }) => describeReceipt(await client.wait(transaction)),
  block: async (client, { height }) => sdk.transactionId((await client.block(BigInt(height))).transactions[0].body),
  "old block": async (client) => (await client.lightClient.sync()) && sdk.blockId((await client.block(1n)).header),
  "parent block": async (client, facts) => (await OPERATIONS.receipt(client, facts)) && OPERATIONS.block(client, facts),
  async blocks(client, { height }) {
    return (await first(client.blocks({ after: BigInt(height - 1) }), 3)).map((header) => header.height).join(" ");
  },
  async events(client, { height }) {
    const events = await first(client.events({ after: `${height}.0.0` }), 3);
    return events.map(({ cursor, event }) => `${cursor} ${event.name}`).join(" ");
  },
};

function summarize(proved) {
  const describe = ({ head, columns }) => `${head.operation} ${columns.map((c) => c.text ?? `(${c.state})`).join("|")}`;
  return {
    state: () => `state ${proved.value ? sdk.toHex(proved.value) : "absent"}`,
    transaction: () => `transaction ${proved.signedId}`,
    receipt: () => `receipt ${proved.receipt.transaction}`,
    event: () => `event ${proved.event.name} ${sdk.decodeAttributes(proved.event).digest}`,
    journal_entry: () => `journal_entry ${proved.journal} ${proved.index} ${sdk.fromUtf8(proved.entry)}`,
    row: () => proved.versions.map(describe).join("; ") + (proved.currentAsOf ? "; latest" : ""),
    range: () => `${proved.range.column} from ${proved.range.min} to ${proved.range.max}`,
  }[proved.kind]();
}

export default async function (test, { fixtureUrl, account }) {
  const get = async (path) => (await fetch(fixtureUrl + path)).json();
  const fixture = await get("/");
  const [client, key] = [new Client(fixture.url), SigningKey.development(account)];
  const anchorOf = (network) => TrustAnchor.fromJson(fixture[network].anchor);
  const { facts } = fixture.staking;

  test("each action gets its receipt", async () => {
    for (const { action: json, failure } of await get(`/actions/${account}`)) {
      const [actions, context] = [[sdk.Action.fromJson(json)], JSON.stringify(json).slice(0, 80)];
      if (failure) await fails(() => client.send(key, actions), failure, context);
      const id = await client.send(key, actions, { ...LONG_LIVED, computeMax: failure ? 9_000_000n : undefined });
      const status = await client.wait(id);
      equal([status.receipt.transaction, status.failure], [id, failure], context);
    }
  });

  test("send spends a balance exactly, and queues nonces", async () => {
    const poor = SigningKey.fromMnemonic(sdk.generateMnemonic());
    const pay = (to, amount) => [{ transfer: { to: to.address, amount } }];
    await fails(() => client.send(poor, pay(key, 1n)), "cannot_pay");
    const ids = [];
    while (ids.length < 3) ids.push(await client.send(key, pay(poor, 1_000_000n), LONG_LIVED));
    for (const id of ids) equal((await client.wait(id)).failure, null);
    const options = { ...LONG_LIVED, feeMax: 1_000_000n };
    equal((await client.simulate(poor.publicKey, pay(key, 2_000_001n), options)).failure, "balance_too_low");
    const { receipt } = await client.wait(await client.send(poor, pay(key, 2_000_000n), options));
    equal([receipt.compute_used, "applied" in receipt.outcome], [6_000n, true]);
  });

  test("errors have a reason", async () => {
    const early = await fails(() => client.block(10n ** 9n), "not_committed");
    equal([early instanceof sdk.RpcError, early.code, early.retryable], [true, -32024, true]);
    const body = await client.prepare(key.publicKey, [{ notarize: { digest: "00".repeat(32) } }]);
    equal((await fails(() => client.submit({ body, signature: "00".repeat(64) }), "bad_signature")).retryable, false);
    await fails(() => client.wait("00".repeat(32), { timeoutMs: 10 }), "timeout");
    equal((await fails(() => new Client("http://127.0.0.1:9").status(), "transport")).retryable, true);
  });

  test("responses match the generated types", async () => {
    for (const method of ["status", "limits", "validators", "statements", "peers", "genesis", "workChallenge"]) {
      await client[method]();
    }
    equal((await client.entries(facts.journal)).entries, [{ key: sdk.utf8("key"), value: sdk.utf8("value") }]);
    equal((await client.state("chain", BigInt(facts.height))).height, BigInt(facts.height));
  });

  test("streams resume after kills without loss or repetition", async () => {
    const [{ address }, node] = [SigningKey.development(400 + account), new Client(fixture.restartable)];
    const verifying = new VerifyingClient(node, anchorOf("staking"));
    const { height } = await node.wait(await client.send(key, [{ transfer: { to: address, amount: 1n } }], LONG_LIVED));
    const options = { after: sdk.endOfBlock(height), filter: { name: "transfer", address } };
    const streams = [
      node.events(options),
      verifying.events(options),
      node.blocks({ after: height }),
      verifying.blocks({ after: height }),
    ];
    const found = [[], [], [], []];
    const readEach = (count) =>
      Promise.all(streams.map(async (stream, i) => found[i].push(...(await next(stream, count)))));
    let amount = 1n;
    const pay = () =>
      client.send(
        key,
        [0, 1, 2].map(() => ({ transfer: { to: address, amount: amount++ } })),
        LONG_LIVED,
      );
    try {
      for (let round = 0; round < 2; round++) {
        await pay();
        await readEach(2);
        await Promise.all([get("/restart"), pay()]);
        await readEach(4);
      }
      await pay();
      await readEach(3);
      // Reads the blocks up to the present, and so beyond the last restart.
      const count = Number((await client.status()).height - height) - found[2].length;
      for (const i of [2, 3]) found[i].push(...(await next(streams[i], count)));
    } finally {
      await Promise.all(streams.map((stream) => stream.return()));
    }
    const counting = (items, start) => items.map((_, index) => start + BigInt(index));
    equal(
      found[0].map(({ event }) => event),
      found[1],
    );
    equal(
      found[1].map(({ event }) => sdk.decodeAttributes(event).amount),
      counting(found[1], 1n),
    );
    equal(
      found[2].map(({ block }) => block.header),
      found[3],
    );
    equal(
      found[3].map((header) => header.height),
      counting(found[3], height + 1n),
    );
  });

  test("streams surface pruned heights", async () => {
    await get("/resume");
    const node = new Client(fixture.pruned);
    const [{ lagged }, following] = await first(node.blocks({ after: 0n }), 2);
    equal([lagged.from, following.block?.header.height ?? following.lagged.from], [1n, lagged.to + 1n]);
    equal((await first(node.events({ after: sdk.endOfBlock(0n) }), 1))[0].lagged.from, 1n);
    await get("/pause");
  });

  test("stream resumes after lagged and ended", async () => {
    const { url } = fixture.lies.find(({ name }) => name === "false pruning");
    const height = BigInt(facts.height);
    const [lagged, { block }] = await first(new Client(url).blocks({ after: height }), 2);
    equal([lagged, block.header.height], [{ lagged: { from: height + 1n, to: height + 1n } }, height + 2n]);
  });

  test("stream filters by address, and ends on abort", async () => {
    for (const source of [client, new VerifyingClient(client, anchorOf("staking"))]) {
      const [controller, after] = [new AbortController(), sdk.endOfBlock(BigInt(facts.height - 1))];
      const stream = source.events({ after, filter: { address: facts.address }, signal: controller.signal });
      const [item] = await next(stream, 1);
      equal(item.cursor ?? item.event.cursor, `${facts.height}.0.0`);
      const pending = stream.next();
      controller.abort();
      equal((await pending).done, true);
    }
  });

  for (const network of ["fixed", "staking"]) {
    test(`verifying client accepts an honest node: ${network}`, async () => {
      const { url, facts } = fixture[network];
      const witnesses = [new Client(network === "fixed" ? url : fixture.witness)];
      const shared = new VerifyingClient(new Client(url), anchorOf(network), { witnesses });
      for (const [name, run] of Object.entries(OPERATIONS)) {
        equal(await run(new VerifyingClient(new Client(url), anchorOf(network)), facts), facts.results[name], name);
        equal(await run(shared, facts), facts.results[name], name);
      }
    });
  }

  test("verifying client starts from a checkpoint or its own anchor", async () => {
    const verifying = new VerifyingClient(client, TrustAnchor.fromJson(fixture.checkpoint));
    const [{ header }, journal] = await Promise.all([verifying.block(), verifying.journal(facts.journal)]);
    equal(journal.value.entries.count, 2n);
    const stored = TrustAnchor.fromJson(JSON.parse(JSON.stringify(TrustAnchor.toJson(verifying.lightClient.anchor))));
    equal(stored.trusted.height >= header.height, true);
    equal(await OPERATIONS.receipt(new VerifyingClient(client, stored), facts), facts.results.receipt);
  });

  test("streams do not start at an old header", async () => {
    const verifying = new VerifyingClient(client, anchorOf("staking"), { now: () => Date.now() + 3_600_000 });
    await fails(() => first(verifying.blocks(), 1), "too_old");
    await fails(() => first(verifying.events(), 1), "too_old");
  });

  test("light client waits for a witness that is behind", async () => {
    let pollCount = 0;
    const witness = {
      lightBlock: (height, base) => client.lightBlock(height ? (++pollCount < 8 ? 10n ** 9n : height) : 1n, base),
    };
    await new sdk.LightClient(client, anchorOf("staking"), { witnesses: [witness] }).sync();
    equal(pollCount, 8);
  });

  test("sync without a new header asks the witnesses", async () => {
    const anchor = TrustAnchor.fromJson(fixture.checkpoint);
    const stalled = { lightBlock: (_, base) => client.lightBlock(anchor.trusted.height, base) };
    const forked = {
      async lightBlock(height, base) {
        const block = await client.lightBlock(height, base);
        return { ...block, header: { ...block.header, time: 1n } };
      },
    };
    await new sdk.LightClient(stalled, anchor, { witnesses: [client] }).sync();
    await fails(() => new sdk.LightClient(stalled, anchor, { witnesses: [forked] }).sync(), "unconfirmed");
  });

  test("state is not older than that of a concurrent call", async () => {
    const node = new Client(fixture.url);
    const verifying = new VerifyingClient(node, anchorOf("staking"));
    let concurrent;
    node.lightProof = async (subject) => {
      delete node.lightProof;
      const proof = await node.lightProof(subject);
      await first(node.blocks({ after: proof.header.height + 1n }), 1);
      concurrent = await verifying.account(facts.address);
      return proof;
    };
    equal((await verifying.account(facts.address)).height >= concurrent.height, true);
  });

  for (const { name, operation, reason, url, now, witnesses } of fixture.lies) {
    test(`lie is caught: ${name}`, async () => {
      const options = { witnesses: witnesses.map((url) => new Client(url)), now: () => now ?? Date.now() };
      const verifying = new VerifyingClient(new Client(url), anchorOf("staking"), options);
      await fails(() => OPERATIONS[operation](verifying, facts), reason);
    });
  }

  for (const { name, network, file, summary, reason } of fixture.proofs) {
    test(`proof file ${reason ? "fails" : "verifies"}: ${name}`, async () => {
      const verify = () => sdk.verifyProofFile(sdk.fromHex(file), anchorOf(network), sdk.DEVELOPMENT_RANGE_KEY);
      if (reason) await fails(verify, reason);
      else equal(summarize(verify()), summary);
    });
  }
}
