// A key may have any length, such as that of a token. The limiter counts one of more than 200 characters under its
// hash, the "counted key". Every call must apply that hash alike, and none may keep a long text in memory.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { concurrency, createLimiter, fixedWindow, type Limiter } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { countedKey } from "../../src/policy/counted-key.ts";
import { heapUsed } from "../support/heap-used.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createSharedStore } from "../support/shared-store.ts";

const token = (end: string) => `token:${"x".repeat(8_000)}${end}`;
const limits = [fixedWindow({ limit: 10, window: "1d" })];
/** Less than the size of the texts that the tests of memory pass through the limiter. */
const MAX_GROWTH_BYTES = 20_000_000;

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

/** Makes each kind of call with a long key, and follows the 10 units of the policy "api". */
async function assertUnitsAreCounted(limiter: Limiter): Promise<void> {
  const api = { policy: "api", key: token("a") };
  const remaining = async (key = api.key) => (await limiter.peek({ policy: "api", key })).remaining;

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
}

/** Takes, extends and releases the only permit of the policy "job" with a long key. */
async function assertPermitIsCounted(limiter: Limiter): Promise<void> {
  const job = { policy: "job", key: token("a") };
  const permit = await limiter.reserve(job);
  assert.equal((await limiter.reserve(job)).allowed, false);
  assert.equal(await limiter.extend(permit), true);
  assert.equal((await limiter.settle(permit)).settled, true);
}

test("every call counts a long key in memory", async () => {
  const clock = createManualClock();
  await assertUnitsAreCounted(createLimiter<string>({ clock, policies: { api: { limits } } }));
});

for (const coordination of ["central", "hybrid"] as const) {
  test(`every call counts a long key under ${coordination} coordination`, async () => {
    const clock = createManualClock();
    const store = wrapStore(createSharedStore(clock));
    const job = {
      limits: [concurrency({ limit: 1, ttl: "1m" })],
      coordination: "central",
    } as const;
    const limiter = createLimiter<string>({
      coordination,
      store,
      clock,
      policies: { api: { limits }, job },
    });

    await assertUnitsAreCounted(limiter);
    await assertPermitIsCounted(limiter);
    await limiter.close();
  });
}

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
      // Parsing makes one flat string, like a header from the network. Characters 8 to 25 are its session id.
      const cookies = JSON.parse(
        `"session=${1e9 + index}-abcdef; ${"x".repeat(sized(4_000, 40_000))}"`,
      );
      // V8 keeps the whole string alive for a slice of it, unless the limiter copies the key.
      await call(limiter, cookies.slice(8, 25));
    }

    const grown = heapUsed() - before;
    assert.ok(grown < MAX_GROWTH_BYTES, `${grown} bytes`);
    await limiter.close();
  });
}

test("trap 8: 60,000 keys of 1,024 characters take less than 20 MB", {
  tags: "release",
}, async () => {
  const limiter = createLimiter({ policies: { api: { limits } } });
  const before = heapUsed();

  for (let index = 0; index < 60_000; index += 1) {
    await limiter.check({ policy: "api", key: `${index}`.padEnd(1_024, "x") });
  }

  const grown = heapUsed() - before;
  assert.ok(grown < MAX_GROWTH_BYTES, `${grown} bytes`);
  assert.equal((await limiter.peek({ policy: "api", key: "0".padEnd(1_024, "x") })).remaining, 9);
});
