// The choice of peers for each round: in turn, and without waiting for slow ones for longer than the timeout.

import assert from "node:assert/strict";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { ExpectedAnswers } from "../../../../src/coordination/gossip/replication/expected-answers.ts";
import { RequestQueue } from "../../../../src/coordination/gossip/replication/request-queue.ts";
import { ByteWriter } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { MessageWriter } from "../../../../src/coordination/gossip/wire/message-writer.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { fixedWindow } from "../../../../src/index.ts";
import { Cluster } from "../cluster.ts";
import { headerOf, nodeStateOf } from "../messages.ts";

const TIMEOUT_MS = 50;
const LARGE_BYTES = 100_000;
const MAX_TIMEOUT_MS = 200;
const ROUND_MS = 1_000;

/** Creates requests, a list of the chosen peers, and the clock. */
function createRequests() {
  const asked: string[] = [];
  let now = 0;
  let due: { readonly at: number; readonly run: () => void }[] = [];
  const answers = new ExpectedAnswers({
    steady: () => 1_000 * now,
    timeoutMs: TIMEOUT_MS,
    maxTimeoutMs: MAX_TIMEOUT_MS,
  });
  const requests = new RequestQueue({
    answers,
    timer: {
      after(ms, run) {
        const entry = { at: now + ms, run };
        due.push(entry);
        return () => {
          due = due.filter((one) => one !== entry);
        };
      },
    },
    send(address) {
      asked.push(address);
      answers.expect(address);
    },
  });

  answers.record("before", LARGE_BYTES);
  const pass = (ms: number) => {
    now += ms;
    const over = due.filter(({ at }) => at <= now);
    due = due.filter(({ at }) => at > now);
    for (const { run } of over) run();
  };
  return { requests, answers, asked, pass, timers: () => due.length };
}

test("the next peer is queried after the previous one has answered", () => {
  const { requests, answers, asked, pass, timers } = createRequests();

  requests.start(["a", "b"], ROUND_MS);
  assert.deepEqual(asked, ["a"]);
  assert.equal(answers.isLargeOneInFlight, true);

  requests.sendNext();
  assert.deepEqual(asked, ["a"], "another message is no answer");

  answers.record("a", LARGE_BYTES);
  assert.equal(answers.isLargeOneInFlight, false);
  requests.sendNext();
  assert.deepEqual(asked, ["a", "b"]);

  answers.record("b", LARGE_BYTES);
  requests.sendNext();
  pass(1_000);
  assert.deepEqual(asked, ["a", "b"]);
  assert.equal(timers(), 0);
});

test("with small messages all peers are queried at once, until a large message arrives", () => {
  const { requests, answers, asked } = createRequests();
  for (let message = 0; message < 40; message += 1) answers.record("before", 500);

  requests.start(["a", "b"], ROUND_MS);
  assert.deepEqual(asked, ["a", "b"]);
  assert.equal(answers.isLargeOneInFlight, false);

  answers.record("a", LARGE_BYTES);
  assert.equal(answers.isLargeOneInFlight, true, "b has not answered");
  requests.start(["c", "d"], ROUND_MS);
  assert.deepEqual(asked, ["a", "b"]);
});

test("a round waits for an answer only until the timeout", () => {
  const { requests, answers, asked, pass } = createRequests();

  requests.start(["a", "b", "c"], ROUND_MS);
  pass(TIMEOUT_MS - 1);
  assert.deepEqual(asked, ["a"]);

  pass(1);
  assert.deepEqual(asked, ["a", "b"]);

  answers.record("a", LARGE_BYTES);
  requests.sendNext();
  assert.deepEqual(asked, ["a", "b"], "b has not answered");

  pass(TIMEOUT_MS);
  assert.deepEqual(asked, ["a", "b", "c"]);
});

test("if no peer answers, all of them are still queried before the end of the round", () => {
  const { requests, asked, pass } = createRequests();
  const addresses = Array.from({ length: 25 }, (_, index) => `${index}`);

  requests.start(addresses, ROUND_MS);
  for (let ms = 1; ms < ROUND_MS; ms += 1) pass(1);

  assert.deepEqual(asked, addresses);
});

test("a peer that repeatedly announces a large answer delays others only once", () => {
  const { requests, answers, asked, pass } = createRequests();
  answers.expect("stranger:0");
  requests.start(["a"], ROUND_MS);

  for (let turn = 1; turn <= TIMEOUT_MS; turn += 1) {
    assert.deepEqual(asked, []);
    answers.expect(`stranger:${turn}`);
    requests.sendNext();
    pass(1);
  }

  assert.deepEqual(asked, ["a"]);
});

test("with slow answers, several peers are queried in parallel, up to a maximum", () => {
  const { requests, answers, asked, pass } = createRequests();
  const answerAfter = (ms: number, times: number) => {
    for (let time = 0; time < times; time += 1) {
      answers.expect("slow");
      pass(ms);
      answers.record("slow", LARGE_BYTES);
    }
  };

  answerAfter(40, 20);
  requests.start(["slow", "b"], ROUND_MS);
  pass(TIMEOUT_MS + 5);
  assert.deepEqual(asked, ["slow"]);
  assert.equal(answers.isLargeOneInFlight, true);

  pass(3 * 40 - TIMEOUT_MS);
  assert.deepEqual(asked, ["slow", "b"]);

  answerAfter(1_000, 20);
  requests.start(["slow", "c"], ROUND_MS);
  pass(MAX_TIMEOUT_MS - 1);
  assert.deepEqual(asked, ["slow", "b", "slow"]);

  pass(1);
  assert.deepEqual(asked, ["slow", "b", "slow", "c"]);

  answers.record("c", LARGE_BYTES);
  answerAfter(1, 40);
  requests.start(["d", "e"], ROUND_MS);
  pass(TIMEOUT_MS);
  assert.deepEqual(asked.slice(4), ["d", "e"], "and with fast answers, as before");
});

test("an announced answer that does not arrive is dropped after a while", () => {
  const { answers, pass } = createRequests();
  answers.expect("a");

  pass(TIMEOUT_MS - 1);
  assert.equal(answers.isLargeOneInFlight, true);

  pass(1);
  assert.equal(answers.isLargeOneInFlight, false);
});

test("a round starts with its own peers, and a stopped one queries none", () => {
  const { requests, answers, asked, pass, timers } = createRequests();

  requests.start(["a", "b", "c"], ROUND_MS);
  answers.record("a", LARGE_BYTES);
  requests.start(["d", "e"], ROUND_MS);
  assert.deepEqual(asked, ["a", "d"]);

  requests.stop();
  pass(1_000);
  assert.deepEqual(asked, ["a", "d"]);
  assert.equal(timers(), 0);
});

const day = { limits: [fixedWindow({ limit: 100, window: "1d" })] };

test("a node queries the second peer of a round as soon as the first has answered", async () => {
  const cluster = new Cluster({ policies: { day }, nodes: 3, random: createSeededRandom(3) });
  await cluster.pass(1_000);
  const askedAt: number[] = [];
  cluster.sent = (from, _to, message) => {
    const isSyn = message[3] === 0; // The fourth byte is the kind of the message.
    if (from === "node-0" && isSyn) askedAt.push(cluster.time.nowUs);
  };

  for (let round = 0; round < 100; round += 1) {
    for (const node of [0, 1, 2]) await cluster.ask(node, "day", `key:${round}`);
    await cluster.pass(20);
  }

  const gaps = askedAt.slice(1).map((at, index) => at - askedAt[index]!);
  assert.ok(gaps.length >= 30, `${gaps.length}`);
  // A request follows either the answer to the previous one, or the start of the next round of 100 ms.
  assert.deepEqual(
    gaps.filter((us) => us > 10_000 && us < 80_000),
    [],
  );
});

/** Creates two regions that have exchanged everything, and a function that returns the first node's responses. */
async function createAnswering() {
  const region = (node: number) => (node === 3 ? "us" : "eu");
  const cluster = new Cluster({
    policies: { day },
    nodes: 4,
    random: createSeededRandom(3),
    region,
    interval: "1s",
  });
  await cluster.pass(10_000);
  // Enough for a large message. At the full size, more than fits into one.
  for (let key = 0; key < sized(6_000, 1_500); key += 1) await cluster.ask(1, "day", `key:${key}`);
  await cluster.pass(1_150);

  let sent: Uint8Array[] = [];
  cluster.sent = (from, _to, message) => {
    if (from === "node-0") sent.push(message.slice());
  };
  /** Sends a request from a node with this many versions. Returns the kinds of messages in response. */
  const askFrom = (
    node: number,
    version: number,
    instance = cluster.nodes[node]!.status().instance,
  ) => {
    const { address } = cluster.nodes[node]!;
    const header = headerOf({ instance, address, region: region(node), to: "node-0" });
    const writer = new MessageWriter(new ByteWriter(), header, 0, 1_000);
    const asking = nodeStateOf(instance, address);
    asking.version = version;
    writer.digest([asking]);
    writer.end();
    sent = [];
    cluster.deliver("node-0", writer.bytes);
    const headers = sent.map((message) => readMessage(message).header!);
    return headers.map(({ kind, declinesPush }) => (declinesPush ? `${kind}, no push` : kind));
  };
  return { cluster, askFrom };
}

test("while a better informed peer is expected to answer, others are asked not to send the same state", async () => {
  const { cluster, askFrom } = await createAnswering();

  assert.deepEqual(askFrom(1, 1), ["ack"]);
  assert.deepEqual(
    askFrom(1, 1_000_000),
    ["ack"],
    "no answer is due from a node without newer counts",
  );
  assert.deepEqual(askFrom(2, 1_000_000), ["ack, no push"]);

  await cluster.pass(510);
  assert.deepEqual(askFrom(3, 1_000_000), ["ack"]);
  assert.deepEqual(askFrom(2, 1), ["ack"], "nodes of other regions may still push");
});

test("a new peer is queried, and does not need to send the same state again", async () => {
  const { askFrom } = await createAnswering();
  assert.deepEqual(askFrom(1, 1, "00000000000000ff"), ["syn", "ack, no push"]);
});

test("a large state is sent to each node about once, even over slow links", {
  tags: "long",
}, async () => {
  const keys = 2_000;
  const others = 4;
  for (const latencyUs of [1_000, 10_000, 20_000]) {
    const cluster = new Cluster({ policies: { day }, nodes: 5, random: createSeededRandom(3) });
    Object.assign(cluster.weather, { latencyUs });
    await cluster.pass(1_000);

    let sent = 0;
    cluster.sent = (_from, _to, message) => {
      for (const { registers } of readMessage(message).deltas) sent += registers.length;
    };
    const pass = async (rounds: number) => {
      for (let round = 0; round < rounds; round += 1) {
        for (let key = 0; key < keys; key += 1) await cluster.ask(key % 5, "day", `key:${key}`);
        await cluster.pass(100);
      }
    };

    await pass(5);
    sent = 0;
    await pass(10);

    const times = sent / (10 * keys * others);
    assert.ok(times > 0.6 && times < 1.1, `${latencyUs} us: ${times}`);
  }
});
