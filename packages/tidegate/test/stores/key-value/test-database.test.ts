// An adapter with a mistake: testDatabase() finds it, and a wrong result is an outage that names the rule.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import {
  type Change,
  type KeyValueDatabase,
  keyValueStore,
  testDatabase,
} from "tidegate/key-value";
import { createMapDatabase, type MapDatabase } from "tidegate-test-support/map-database";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, test } from "vitest";
import { openNode, REQUEST } from "./support.ts";

/** Returns the functions that replace those of a correct adapter. They may return anything. */
type Mistake = (map: MapDatabase) => {
  get?(key: string): Promise<unknown>;
  compareAndSet?(key: string, change: Change): Promise<unknown>;
};

function adapterWith(mistake: Mistake): KeyValueDatabase {
  const map = createMapDatabase();
  return { ...map, ...mistake(map) } as KeyValueDatabase;
}

const WRONG_RESULTS: Record<string, [Mistake, RegExp]> = {
  "returns the bare string": [
    (map) => ({ get: async (key) => map.entries.get(key)?.value }),
    /get\(\) must return \{ value \} with a string, .* got a string/,
  ],
  "returns a Buffer": [
    (map) => ({
      async get(key) {
        const entry = map.entries.get(key);
        return entry && { value: Buffer.from(entry.value) };
      },
    }),
    /get\(\) must return .* got an instance of Buffer as the value/,
  ],
  "returns nothing after a write": [
    (map) => ({ compareAndSet: (key, change) => map.compareAndSet(key, change).then(() => {}) }),
    /compareAndSet\(\) must return true, false, or the new entry .* got nothing/,
  ],
  "returns the result of its driver": [
    () => ({ compareAndSet: async () => ({ matchedCount: 0 }) }),
    /compareAndSet\(\) must return .* got \{ matchedCount \}/,
  ],
  "never writes": [
    () => ({ compareAndSet: async () => false }),
    /compareAndSet\(\) (must write if|keeps returning false)/,
  ],
};

const SILENT_MISTAKES: Record<string, [Mistake, RegExp]> = {
  "ignores `expected`": [
    (map) => ({
      compareAndSet: async (key, { value }) => Boolean(map.entries.set(key, { value })),
    }),
    /must return false if `expected` is undefined, but the key exists/,
  ],
  "only tests whether the key exists": [
    (map) => ({
      compareAndSet: (key, change) =>
        map.compareAndSet(key, { ...change, expected: change.expected && map.entries.get(key) }),
    }),
    /must return false if the key has changed/,
  ],
  "inserts a key that it should update": [
    (map) => ({
      compareAndSet: (key, change) =>
        map.compareAndSet(key, {
          ...change,
          expected: map.entries.has(key) ? change.expected : undefined,
        }),
    }),
    /must return false if `expected` is set, but the key does not exist/,
  ],
  "compares and writes in two steps": [
    (map) => ({
      async compareAndSet(key, { expected, value }) {
        const entry = await map.get(key);
        return entry?.value === expected?.value && Boolean(map.entries.set(key, { value }));
      },
    }),
    /in one atomic step, but 8 of 8 writes succeeded/,
  ],
  "throws for a conflict": [
    (map) => ({
      compareAndSet: async (key, change) =>
        (await map.compareAndSet(key, change)) || Promise.reject(new Error("exists")),
    }),
    /has thrown "exists"; if this means .* catch it and return false/,
  ],
  "cuts long values": [
    (map) => ({
      compareAndSet: (key, change) =>
        map.compareAndSet(key, { ...change, value: change.value.slice(0, 255) }).then(Boolean),
    }),
    /"the longest value": get\(\) must return the value of the last successful write/,
  ],
  "cuts keys": [
    (map) => ({
      get: (key) => map.get(key.slice(0, 32)),
      compareAndSet: (key, change) => map.compareAndSet(key.slice(0, 32), change),
    }),
    /all 52 characters of a key must count/,
  ],
  "loses keys with a long ttl": [
    (map) => ({
      async compareAndSet(key, change) {
        const written = await map.compareAndSet(key, change);
        if (change.ttlSeconds > 30 * 86_400) setImmediate(() => map.entries.delete(key));
        return written;
      },
    }),
    /a ttl of a year must be kept/,
  ],
};

test("a correct adapter passes", () => testDatabase(createMapDatabase()));

for (const [name, [mistake, rule]] of Object.entries({ ...WRONG_RESULTS, ...SILENT_MISTAKES })) {
  test(`testDatabase() rejects an adapter that ${name}`, () =>
    assert.rejects(testDatabase(adapterWith(mistake)), rule));
}

describe("in a limiter", () => {
  beforeAll(extendTimeouts);

  for (const [name, [mistake, rule]] of Object.entries(WRONG_RESULTS)) {
    test(`an adapter that ${name} gets a warning with the rule, and without the key`, async () => {
      const node = openNode(adapterWith(mistake), {
        limits: [fixedWindow({ limit: 9, window: "1d" })],
      });

      await node.check(REQUEST);
      await node.peek(REQUEST);
      await node.close();

      const messages = node.warnings.map(({ message }) => message).join("\n");
      assert.match(messages, rule);
      assert.doesNotMatch(messages, /k:api:ann/);
    });
  }
});

test("wrong arguments are rejected by name", () => {
  const { get, compareAndSet } = createMapDatabase();
  const open = keyValueStore as (database: unknown, options?: unknown) => unknown;

  assert.throws(
    () => open({ get }),
    /database must be an object with compareAndSet\(\), got \{ get \}/,
  );
  assert.throws(
    () => open({ get, compareAndSet, maxValueBytes: 1 }),
    /maxValueBytes belongs into the second/,
  );
  assert.throws(
    () => open({ get, compareAndSet }, { maxValueBytes: 100 }),
    /maxValueBytes must be .* from 10000/,
  );
  const withoutStore = { store: { get, compareAndSet } as never, policies: {} };
  assert.throws(() => createLimiter(withoutStore), /for an adapter, write keyValueStore/);
  assert.throws(() => open({ get, compareAndSet }, { maxBytes: 1 }), /unknown option "maxBytes"/);
});
