// In each round a node asks a few peers for their counts. If recent answers were small, it asks all at once. If they
// were large (4 KiB or more), simultaneous answers would contain the same counts, so it asks the next peer only after
// an answer or a timeout. That timeout grows to three times the average answer time, up to a maximum.
//
// The tests play the peers: `answers.record()` is the arrival of an answer, and `asked` lists the requests so far.

import assert from "node:assert/strict";
import { test } from "vitest";
import { ExpectedAnswers } from "../../../../src/coordination/gossip/replication/expected-answers.ts";
import { RequestQueue } from "../../../../src/coordination/gossip/replication/request-queue.ts";

const TIMEOUT_MS = 50;
const LARGE_BYTES = 100_000;
const MAX_TIMEOUT_MS = 200;
const ROUND_MS = 1_000;

/** Creates a queue on a manual timer. It has had one large answer, so it begins by asking one peer at a time. */
function createRequests() {
  const asked: string[] = [];
  let now = 0;
  let due: { readonly at: number; readonly work: () => void }[] = [];
  const answers = new ExpectedAnswers({
    steady: () => 1_000 * now,
    timeoutMs: TIMEOUT_MS,
    maxTimeoutMs: MAX_TIMEOUT_MS,
  });
  const requests = new RequestQueue({
    answers,
    timer: {
      after(ms, work) {
        const entry = { at: now + ms, work };
        due.push(entry);
        return () => {
          due = due.filter((other) => other !== entry);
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
    const expired = due.filter(({ at }) => at <= now);
    due = due.filter(({ at }) => at > now);
    for (const { work } of expired) work();
  };
  return { requests, answers, asked, pass, countTimers: () => due.length };
}

test("the next peer is queried after the previous one has answered", () => {
  const { requests, answers, asked, pass, countTimers } = createRequests();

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
  pass(ROUND_MS);
  assert.deepEqual(asked, ["a", "b"]);
  assert.equal(countTimers(), 0);
});

test("with small messages all peers are queried at once, until a large message arrives", () => {
  const { requests, answers, asked } = createRequests();
  // The remembered size decays by a tenth with each answer, so 40 small ones outweigh the large one.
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
  const answerAfter = (ms: number, { times }: { times: number }) => {
    for (let time = 0; time < times; time += 1) {
      answers.expect("slow");
      pass(ms);
      answers.record("slow", LARGE_BYTES);
    }
  };

  // Answers of 40 ms raise the timeout to about 120 ms.
  answerAfter(40, { times: 20 });
  requests.start(["slow", "b"], ROUND_MS);
  pass(TIMEOUT_MS + 5);
  assert.deepEqual(asked, ["slow"]);
  assert.equal(answers.isLargeOneInFlight, true);

  pass(3 * 40 - TIMEOUT_MS);
  assert.deepEqual(asked, ["slow", "b"]);

  // Answers of a second raise it to its maximum.
  answerAfter(1_000, { times: 20 });
  requests.start(["slow", "c"], ROUND_MS);
  pass(MAX_TIMEOUT_MS - 1);
  assert.deepEqual(asked, ["slow", "b", "slow"]);

  pass(1);
  assert.deepEqual(asked, ["slow", "b", "slow", "c"]);

  answers.record("c", LARGE_BYTES);
  answerAfter(1, { times: 40 });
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
  const { requests, answers, asked, pass, countTimers } = createRequests();

  requests.start(["a", "b", "c"], ROUND_MS);
  answers.record("a", LARGE_BYTES);
  requests.start(["d", "e"], ROUND_MS);
  assert.deepEqual(asked, ["a", "d"]);

  requests.stop();
  pass(ROUND_MS);
  assert.deepEqual(asked, ["a", "d"]);
  assert.equal(countTimers(), 0);
});
