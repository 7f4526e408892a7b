// The records of ids, and their bound.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { Records, recordName, type StoredRecord } from "../../../src/stores/memory/records.ts";
import { heapUsed } from "../../support/heap-used.ts";

interface Value extends StoredRecord<Value> {}

function value(name: string, expiresAt: number, bytes = 1): Value {
  return { name, expiresAt, bytes, before: undefined, after: undefined };
}

test("expired records are not found, and later records sweep them", () => {
  const records = new Records<Value>({ maxBytes: 1_000, sweeps: true });
  for (let index = 0; index < 100; index += 1) records.set(value(`old${index}`, 10), 0);
  assert.equal(records.find("old5", 9)?.expiresAt, 10);
  assert.equal(records.find("old5", 10), undefined);
  assert.equal(records.size, 100);

  for (let index = 0; index < 50; index += 1) records.set(value(`new${index}`, 100), 10);
  assert.equal(records.size, 50, "two are looked at with each that comes");
});

test("the oldest records are dropped if there is no room, even before they expire", () => {
  const records = new Records<Value>({ maxBytes: 10, sweeps: true });
  for (let index = 0; index < 25; index += 1) records.set(value(`r${index}`, 1_000), 0);
  assert.equal(records.size, 10);
  assert.equal(records.find("r14", 0), undefined);
  assert.notEqual(records.find("r15", 0), undefined);

  records.set(value("r15", 2_000), 0);
  records.set(value("r25", 1_000), 0);
  assert.equal(records.find("r15", 0)?.expiresAt, 2_000, "set again, it is the newest");
  assert.equal(records.find("r16", 0), undefined);
});

test("a larger record takes the room of several", () => {
  const records = new Records<Value>({ maxBytes: 100, sweeps: true });
  for (let index = 0; index < 100; index += 1) records.set(value(`r${index}`, 1_000), 0);

  records.set(value("heavy", 1_000, 64), 0);
  assert.equal(records.size, 100 - 64 + 1);

  records.set(value("heavy", 1_000, 1), 0);
  for (let index = 100; index < 200; index += 1) records.set(value(`r${index}`, 1_000), 0);
  assert.equal(records.size, 100, "its room is free again");

  records.set(value("heaviest", 1_000, 1_000), 0);
  assert.equal(records.size, 1);
  assert.notEqual(records.find("heaviest", 0), undefined);
});

test("keeps the same records as a simple list, for random histories", async () => {
  const steps = fc.array(fc.tuple(fc.nat(12), fc.nat(20), fc.integer({ min: 1, max: 3 })), {
    minLength: 20,
    maxLength: 120,
  });
  let dropped = 0;
  await fc.assert(
    fc.property(steps, (history) => {
      const records = new Records<Value>({ maxBytes: 8, sweeps: true });
      let list: { name: string; ends: number; bytes: number }[] = [];
      for (const [now, [key, lasts, bytes]] of history.entries()) {
        const name = `r${key}`;
        list = list.filter((one) => one.name !== name);
        // Drop the oldest records until the new one fits, and up to two that have expired.
        for (let peeked = 0; lasts > 0 && list.length > 0; peeked += 1) {
          const fits = list.reduce((total, one) => total + one.bytes, bytes) <= 8;
          const isSwept = peeked < 2 && now >= list[0]!.ends;
          if (fits && !isSwept) break;
          list.shift();
          dropped += 1;
        }
        if (lasts > 0) list.push({ name, ends: now + lasts, bytes });

        records.set(value(name, now + lasts, bytes), now);
        assert.equal(records.size, list.length);
        for (const { name: kept, ends } of list) {
          assert.equal(records.find(kept, now) !== undefined, now < ends);
        }
      }
    }),
    { numRuns: sized(500, 125) },
  );
  assert.ok(dropped > sized(5_000), `${dropped} were dropped`);
});

for (const staying of [["cold"], []]) {
  test(`replacing a record again and again keeps only the last one, beside ${staying.length}`, () => {
    const records = new Records<Value>({ maxBytes: 1_000, sweeps: true });
    const setAgain = (times: number) => {
      for (let index = 0; index < times; index += 1) records.set(value("hot", 1_000), 0);
    };
    for (const name of staying) records.set(value(name, 1_000), 0);
    setAgain(10_000);

    const before = heapUsed();
    setAgain(100_000);
    const grown = heapUsed() - before;
    assert.ok(grown < 1e6, `the heap grew by ${grown} bytes`);
  });
}

test("comparing stores does not sweep them", () => {
  const records = new Records<Value>({ maxBytes: 1_000, sweeps: false });
  for (let index = 0; index < 100; index += 1) records.set(value(`old${index}`, 1), 0);
  for (let index = 0; index < 100; index += 1) records.set(value(`new${index}`, 9), 5);
  assert.equal(records.size, 200);
});

test("record names are unique for all policies, keys and ids", () => {
  const texts = ["", "a", "a:b", ":", "1", "1:a", "\0", "a\0", "b"];
  const names = ["p", "p1"].flatMap((policy) => {
    return texts.flatMap((key) => texts.map((id) => recordName(policy, key, id)));
  });
  assert.equal(new Set(names).size, 2 * texts.length ** 2);
});
