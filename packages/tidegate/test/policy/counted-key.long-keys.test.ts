// Keys of any length, such as tokens: counted by their hash, in every call and every coordination.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import {
  concurrency,
  createLimiter,
  fixedWindow,
  type Limiter,
  type LimiterOptions,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { countedKey } from "../../src/policy/counted-key.ts";
import { heapUsed } from "../support/heap-used.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createSharedStore } from "../support/shared-store.ts";

const token = (end: string) => `token:${"x".repeat(8_000)}${end}`;
const limits = [fixedWindow({ limit: 10, window: "1d" })];

test("a key of up to 200 characters is counted as it is, a longer one by its hash", () => {
  const short = "a".repeat(200);
  assert.equal(countedKey(short), short);

  const hash = countedKey(`${short}a`);
  assert.match(hash, /^sha256:[\w-]{43}$/);
  assert.equal(countedKey(hash), hash);

  // UTF-8 would turn both lone surrogates into the replacement character.
  const ends = ["a", "b", "\ud800", "\ud801", "\ufffd"];
  assert.equal(new Set(ends.map((end) => countedKey(short + end))).size, ends.length);
});

test("every call counts a long key, alone and in every coordination", async () => {
  const clock = createManualClock();
  const sharedOptions: Partial<LimiterOptions>[] = (["central", "hybrid"] as const).map(
    (coordination) => ({ coordination, store: wrapStore(createSharedStore(clock)) }),
  );
  for (const options of [{}, ...sharedOptions]) {
    const job = {
      limits: [concurrency({ limit: 1, ttl: "1m" })],
      coordination: "central",
    } as const;
    const policies = { api: { limits }, ...(options.store === undefined ? {} : { job }) };
    const limiter = createLimiter<string>({ ...options, clock, policies });
    const api = { policy: "api", key: token("a") };
    const remaining = async (key = api.key) =>
      (await limiter.peek({ policy: "api", key })).remaining;

    const reservation = await limiter.reserve({ ...api, cost: 5 });
    assert.equal(reservation.key, countedKey(api.key));
    assert.equal((await limiter.settle(reservation, 3)).remaining, 7);

    await limiter.check([api, { ...api, key: token("b") }], { id: "list" });
    assert.equal(await remaining(), 6);
    assert.equal(await remaining(token("b")), 9);

    assert.equal((await limiter.refund(api)).remaining, 7);
    assert.equal((await limiter.check(api)).key, countedKey(api.key));

    await limiter.reset(api);
    assert.equal(await remaining(), 10);

    if (options.store === undefined) continue;
    const permit = await limiter.reserve({ policy: "job", key: api.key });
    assert.equal((await limiter.reserve({ policy: "job", key: api.key })).allowed, false);
    assert.equal(await limiter.extend(permit), true);
    assert.equal((await limiter.settle(permit)).settled, true);
    await limiter.close();
  }
});

test("overrides apply to long keys", async () => {
  const overrides = [{ key: "token:*", limits: [fixedWindow({ limit: 3, window: "1d" })] }];
  const limiter = createLimiter({ policies: { api: { limits, overrides } } });
  const api = { policy: "api", key: token("a") };

  assert.equal((await limiter.check(api)).remaining, 2);
  const reservation = await limiter.reserve(api);
  assert.equal((await limiter.settle(reservation, 0)).remaining, 2);
});

const calls: Record<string, (limiter: Limiter, key: string) => Promise<unknown>> = {
  check: (limiter, key) => limiter.check({ policy: "api", key }),
  "check with an id": (limiter, key) => limiter.check({ policy: "api", key }, { id: key }),
  reserve: (limiter, key) => limiter.reserve({ policy: "api", key }),
  refund: (limiter, key) => limiter.refund({ policy: "api", key }, { id: key }),
  "a denial by a shared store": (limiter, key) =>
    limiter.check({ policy: "shared", key, cost: 11 }),
};

for (const [name, call] of Object.entries(calls)) {
  test(`trap 8: ${name} does not keep the text that a key is part of`, async () => {
    const clock = createManualClock();
    const policies = { api: { limits, coordination: "local" }, shared: { limits } } as const;
    const limiter = createLimiter({ clock, store: wrapStore(createSharedStore(clock)), policies });
    const before = heapUsed();

    for (let index = 0; index < sized(10_000); index += 1) {
      const cookies = JSON.parse(
        `"session=${1e9 + index}-abcdef; ${"x".repeat(sized(4_000, 40_000))}"`,
      );
      // V8 keeps the whole string alive for a slice of it, unless the limiter copies the key.
      await call(limiter, cookies.slice(8, 25));
    }

    const grown = heapUsed() - before;
    assert.ok(grown < 20_000_000, `${grown} bytes`);
    await limiter.close();
  });
}

test("trap 8: 60,000 keys of 1,024 characters take less than 20 MB", {
  tags: "long",
}, async () => {
  const limiter = createLimiter({ policies: { api: { limits } } });
  const before = heapUsed();

  for (let index = 0; index < 60_000; index += 1) {
    await limiter.check({ policy: "api", key: `${index}`.padEnd(1_024, "x") });
  }

  const grown = heapUsed() - before;
  assert.ok(grown < 20_000_000, `${grown} bytes`);
  assert.equal((await limiter.peek({ policy: "api", key: "0".padEnd(1_024, "x") })).remaining, 9);
});
