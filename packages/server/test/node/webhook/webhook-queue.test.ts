// The queue on manual timers, with a real receiver.

import assert from "node:assert/strict";
import { nextTick } from "tidegate-control/base";
import { type TestContext, test } from "vitest";
import { MAX_WAITING, WebhookQueue } from "../../../src/node/webhook/webhook-queue.ts";
import { createLogLines, createManualTimers, until } from "../../service-support.ts";
import { SECRET, startReceiver } from "./support.ts";

async function setUp(t: TestContext, answer: { status: number; headers?: Record<string, string> }) {
  const receiver = await startReceiver(t);
  receiver.answer = answer;
  const timers = createManualTimers();
  const logger = createLogLines();
  const problems: (readonly string[])[] = [];
  const queue = new WebhookQueue({
    receiver: { url: receiver.url, secrets: [SECRET] },
    timers,
    logger,
    report: (reported) => problems.push(reported),
  });
  const add = (id: string, ageMs = 0) => queue.add({ id, at: timers.timestamp(ageMs), body: "{}" });
  /** The time of each attempt, in seconds after the first. */
  const listTimes = () => {
    const times = receiver.received.map(({ headers }) => Number(headers["webhook-timestamp"]));
    return times.map((time) => time - times[0]!);
  };
  return { receiver, timers, logger, problems, queue, add, listTimes };
}

test("a failed webhook is retried with its id, a new timestamp and a growing wait", async (t) => {
  const { receiver, timers, problems, queue, add, listTimes } = await setUp(t, { status: 500 });
  add("msg_1");
  add("msg_1");
  await until(() => queue.counts.failed === 1);
  timers.advance(6_000);
  await until(() => queue.counts.failed === 2);

  receiver.answer = { status: 200 };
  timers.advance(36_000);
  await until(() => queue.size === 0);
  const [, second, third] = listTimes();
  assert.ok(second! >= 5 && third! >= 36, `${listTimes()}`);
  assert.deepEqual(
    receiver.received.map(({ headers }) => headers["webhook-id"]),
    ["msg_1", "msg_1", "msg_1"],
  );

  timers.advance(1_000);
  assert.deepEqual(problems, [
    ["a webhook to webhook.url has failed, and will be retried: it answered 500"],
    [],
  ]);
});

test("Retry-After holds back all webhooks", async (t) => {
  const answer = { status: 429, headers: { "retry-after": "60" } };
  const { receiver, timers, queue, add, listTimes } = await setUp(t, answer);
  add("msg_1");
  await until(() => queue.counts.failed === 1);

  receiver.answer = { status: 200 };
  add("msg_2");
  await nextTick(timers);
  timers.advance(60_000);
  await until(() => queue.size === 0);
  assert.deepEqual(listTimes(), [0, 60, 60]);
});

test("a redirect is a failure, and is not followed", async (t) => {
  const other = await startReceiver(t);
  const { queue, add } = await setUp(t, { status: 307, headers: { location: other.url } });
  add("msg_1");
  await until(() => queue.counts.failed === 1);
  assert.deepEqual(other.received, []);
});

test("after 410, webhooks are kept, but not sent", async (t) => {
  const { receiver, timers, problems, queue, add } = await setUp(t, { status: 410 });
  add("msg_1");
  await until(() => queue.counts.failed === 1);
  add("msg_2");
  timers.advance(60_000);
  await queue.close();

  assert.equal(receiver.received.length, 1);
  assert.equal(queue.size, 2);
  assert.match(problems.at(-1)![0]!, /410 Gone/);
});

test("a receiver that hangs gets eight requests for 15 s, and the queue has a bound", async (t) => {
  const { receiver, timers, logger, problems, queue, add } = await setUp(t, { status: 0 });
  for (let index = 0; index < MAX_WAITING + 5; index += 1) add(`msg_${index}`);
  await until(() => receiver.received.length === 8);
  timers.advance(15_000);
  await until(() => queue.counts.failed === 8);

  assert.equal(receiver.received.length, 8);
  assert.deepEqual([queue.size, queue.counts.dropped], [MAX_WAITING, 5]);
  assert.match(problems[0]![0]!, /no answer within 15 s/);
  assert.equal(logger.lines.length, 1);
});

test("a webhook is dropped after three days", async (t) => {
  const { timers, logger, queue, add } = await setUp(t, { status: 500 });
  add("msg_1", 3 * 86_400_000 - 1_500);
  await until(() => queue.counts.failed === 1);
  timers.advance(1_000);
  assert.equal(queue.size, 1);
  timers.advance(1_000);
  assert.equal(queue.size, 0);
  assert.partialDeepStrictEqual(logger.lines, [{ level: "error", fields: { id: "msg_1" } }]);
});

test("close() gives a waiting webhook a last attempt", async (t) => {
  const { receiver, queue, add } = await setUp(t, { status: 503 });
  add("msg_1");
  await until(() => queue.counts.failed === 1);
  receiver.answer = { status: 200 };
  await queue.close();
  assert.equal(queue.counts.delivered, 1);
});
