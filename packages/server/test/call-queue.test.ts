// Overload: which calls are decided, which wait, and which are refused.

import assert from "node:assert/strict";
import { test } from "node:test";
import { status } from "@grpc/grpc-js";
import { extendDeadlines } from "../../../test/support/patient.ts";
import { BATCHES, OverloadError, SINGLES, withCallQueue } from "../src/call-queue.ts";
import { createFakeLimiter } from "./door-support.ts";
import {
  createHttpClient,
  createManualStore,
  createManualTimers,
  decisionWith,
  PATIENT_POLICIES,
  startTestService,
  until,
} from "./service-support.ts";
import { readSeries } from "./telemetry/read-series.ts";

const batchOf = (size: number) => Array.from({ length: size }, (_, key) => ({ key: `new:${key}` }));

/** Returns a limiter with a queue, whose calls end only when the test ends them, and the calls that it has started. */
function createSlowLimiter() {
  const started: { readonly name: string; end(error?: Error): void }[] = [];
  const refused = { calls: 0, connections: 0 };
  const slow = (name: string) => {
    return new Promise<never>((resolve, reject) => {
      const end = (error?: Error) => (error === undefined ? resolve(null as never) : reject(error));
      started.push({ name, end });
    });
  };
  const limiter = withCallQueue(
    {
      ...createFakeLimiter(),
      checkNow: ({ key }) => (key === "known" ? decisionWith() : undefined),
      checkAll: (requests) => slow(`batch of ${requests.length}`),
      check: ({ key }) => slow(key),
    },
    refused,
  );
  return { limiter, started, refused, names: () => started.map(({ name }) => name) };
}

test("a large batch waits for the one before it, and single calls pass it", async () => {
  const { limiter, started, names } = createSlowLimiter();
  const first = limiter.checkAll(batchOf(1_000));
  const second = limiter.checkAll(batchOf(999));
  const single = limiter.check({ key: "single" });
  assert.deepEqual(names(), ["batch of 1000", "single"]);
  started[0]!.end(new Error("failed"));
  await assert.rejects(first, /failed/);
  assert.deepEqual(names(), ["batch of 1000", "single", "batch of 999"]);
  for (const { end } of started) end();
  await Promise.all([second, single]);
});

test("while too many calls are in flight, the store gets no more, and memory still decides", async () => {
  const { limiter, started, refused } = createSlowLimiter();
  const calls = Array.from({ length: SINGLES.maxInFlight }, (_, index) =>
    limiter.check({ key: `${index}` }),
  );
  await assert.rejects(limiter.check({ key: "refused" }), OverloadError);
  assert.equal(refused.calls, 1);
  assert.equal((await limiter.check({ key: "known" })).allowed, true);
  started[0]!.end();
  await calls[0];
  limiter.check({ key: "next" });
  assert.equal(started.at(-1)!.name, "next");
});

test("trap 25: an overloaded service refuses calls, counts them, and says so in its log", async (context) => {
  context.after(extendDeadlines());
  const store = createManualStore();
  const timers = createManualTimers();
  const { service, http, grpc, log } = await startTestService(
    context,
    { policies: PATIENT_POLICIES },
    { store, timers },
  );
  const requests = batchOf(1_000).map((request) => ({ ...request, policy: "api" }));
  const accepted = 1 + BATCHES.maxWaiting / 1_000;
  const errors: { readonly code: status }[] = [];
  let answers = 0;
  for (let batch = 0; batch < accepted + 2; batch += 1) {
    grpc.call("CheckLimits", { requests }).then(
      () => (answers += 1),
      (error) => errors.push(error),
    );
  }
  await until(() => errors.length === 2);
  assert.deepEqual(
    errors.map(({ code }) => code),
    [status.UNAVAILABLE, status.UNAVAILABLE],
  );
  const { status: code, headers, json } = await http("POST", "/v1/check-all", { requests });
  assert.deepEqual([code, headers["retry-after"]], [503, "1"]);
  assert.equal((json as { type: string }).type, "urn:problem-type:tidegate:overloaded");
  assert.equal(store.waiting.length, 1_000, "the store gets no more than it can decide in time");
  await until(() => {
    for (const { admit } of store.waiting.splice(0)) admit();
    return answers === accepted;
  });

  const admin = createHttpClient(service.addresses.admin.port);
  const series = readSeries((await admin("GET", "/metrics")).text);
  assert.equal(series.get('rate_limiter_refused_total{kind="calls"}'), 3);
  for (let times = 0; times < 5; times += 1) timers.advance(10_000);
  const lines = log.lines.filter(({ message }) => message.includes("overloaded"));
  assert.deepEqual(
    lines.map(({ level, fields }) => [level, fields]),
    [
      ["warn", { calls: 3, connections: 0 }],
      ["info", {}],
    ],
  );
});
