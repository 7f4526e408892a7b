// Records is a map of bounded size for data that expires, such as the answers under request ids. It has no timer: each
// new record sweeps up to two expired ones, and drops the oldest while there is no room. The last argument of set() and
// find() is the present time. A record takes one byte here, unless the test says otherwise.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { Records, recordName, type StoredRecord } from "../../../src/stores/memory/records.ts";
import { heapUsed } from "../../support/heap-used.ts";

interface TestRecord extends StoredRecord<TestRecord> {}

/** `before` and `after` are the links by which Records keeps the order of age. */
function record(name: string, expiresAt: number, bytes = 1): TestRecord {
  return { name, expiresAt, bytes, before: undefined, after: undefined };
}

test("expired records are not found, and later records sweep them", () => {
  const records = new Records<TestRecord>({ maxBytes: 1_000, sweeps: true });
  for (let index = 0; index < 100; index += 1) records.set(record(`old${index}`, 10), 0);
  assert.equal(records.find("old5", 9)?.expiresAt, 10);
  assert.equal(records.find("old5", 10), undefined);
  assert.equal(records.size, 100);

  for (let index = 0; index < 50; index += 1) records.set(record(`new${index}`, 100), 10);
  assert.equal(records.size, 50, "each of the 50 new records has swept two");
});

test("the oldest records are dropped if there is no room, even before they expire", () => {
  const records = new Records<TestRecord>({ maxBytes: 10, sweeps: true });
  for (let index = 0; index < 25; index += 1) records.set(record(`r${index}`, 1_000), 0);
  assert.equal(records.size, 10);
  assert.equal(records.find("r14", 0), undefined);
  assert.notEqual(records.find("r15", 0), undefined);

  records.set(record("r15", 2_000), 0);
  records.set(record("r25", 1_000), 0);
  assert.equal(records.find("r15", 0)?.expiresAt, 2_000, "set again, it is the newest");
  assert.equal(records.find("r16", 0), undefined);
});

test("a larger record takes the room of several", () => {
  const records = new Records<TestRecord>({ maxBytes: 100, sweeps: true });
  for (let index = 0; index < 100; index += 1) records.set(record(`r${index}`, 1_000), 0);

  records.set(record("heavy", 1_000, 64), 0);
  assert.equal(records.size, 100 - 64 + 1);

  records.set(record("heavy", 1_000, 1), 0);
  for (let index = 100; index < 200; index += 1) records.set(record(`r${index}`, 1_000), 0);
  assert.equal(records.size, 100, "its room is free again");

  records.set(record("heaviest", 1_000, 1_000), 0);
  assert.equal(records.size, 1);
  assert.notEqual(records.find("heaviest", 0), undefined);
});

test("a record can change its group at any position", () => {
  const names = ["first", "middle", "last"];
  for (const finished of names) {
    let losses = 0;
    const records = new Records<TestRecord>({ maxBytes: 3, sweeps: true }, () => (losses += 1));
    for (const name of names) records.set({ ...record(name, 10), group: "reservation" }, 0);
    records.regroup(Object.assign(records.find(finished, 0)!, { group: "finished" }));

    records.set(record("a", 20), 1);
    assert.deepEqual([records.find(finished, 0), records.size, losses], [undefined, 3, 0]);

    for (const name of ["b", "c"]) records.set(record(name, 20), 1);
    assert.deepEqual(
      [...records.values()].map(({ name }) => name),
      ["a", "b", "c"],
    );
    assert.equal(losses, 2);
  }
});

test("an overdue reservation, which can still be settled, outlasts the finished records", () => {
  const records = new Records<TestRecord>({ maxBytes: 2, sweeps: true });
  records.set({ ...record("overdue", 10), group: "reservation", keptUntil: 100 }, 1);
  records.set({ ...record("settled", 50), group: "finished" }, 1);

  records.set(record("new", 50), 20);

  assert.deepEqual(
    [...records.values()].map(({ name }) => name),
    ["overdue", "new"],
  );
});

/** The reference: the same rules on a plain list, with the oldest record first. */
class RecordList {
  records: TestRecord[] = [];
  /** The number of records that were swept, or dropped for room. */
  dropped = 0;
  readonly #maxBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  set(added: TestRecord, now: number): void {
    this.records = this.records.filter(({ name }) => name !== added.name);
    if (added.expiresAt <= now) return;

    for (let removed = 0; this.records.length > 0; removed += 1) {
      const totalBytes = this.records.reduce((total, { bytes }) => total + bytes, added.bytes);
      const isSwept = removed < 2 && now >= this.records[0]!.expiresAt;
      if (totalBytes <= this.#maxBytes && !isSwept) break;

      this.records.shift();
      this.dropped += 1;
    }
    this.records.push(added);
  }
}

/** Sets one record at each instant, in Records and in the reference. Returns the number of dropped records. */
function compareWithList(history: [key: number, lifetime: number, bytes: number][]): number {
  const maxBytes = 8;
  const records = new Records<TestRecord>({ maxBytes, sweeps: true });
  const list = new RecordList(maxBytes);

  for (const [now, [key, lifetime, bytes]] of history.entries()) {
    list.set(record(`r${key}`, now + lifetime, bytes), now);
    records.set(record(`r${key}`, now + lifetime, bytes), now);

    assert.equal(records.size, list.records.length);
    for (const { name, expiresAt } of list.records) {
      assert.equal(records.find(name, now) !== undefined, now < expiresAt);
    }
  }
  return list.dropped;
}

test("keeps the same records as a simple list, for random histories", async () => {
  const step = fc.tuple(fc.nat(12), fc.nat(20), fc.integer({ min: 1, max: 3 }));
  const histories = fc.array(step, { minLength: 20, maxLength: 120 });
  let dropped = 0;

  await fc.assert(
    fc.property(histories, (history) => {
      dropped += compareWithList(history);
    }),
    { numRuns: sized(500, 125) },
  );

  // Histories that never fill the map would prove little.
  assert.ok(dropped > sized(5_000), `${dropped} were dropped`);
});

for (const otherNames of [["cold"], []]) {
  test(`replacing a record again and again keeps only the last one, beside ${otherNames.length} others`, () => {
    const records = new Records<TestRecord>({ maxBytes: 1_000, sweeps: true });
    const setAgain = (times: number) => {
      for (let index = 0; index < times; index += 1) records.set(record("hot", 1_000), 0);
    };
    for (const name of otherNames) records.set(record(name, 1_000), 0);
    // Warm up, so that compiled code does not count as growth.
    setAgain(10_000);

    const before = heapUsed();
    setAgain(100_000);
    const grown = heapUsed() - before;
    assert.ok(grown < 1e6, `the heap grew by ${grown} bytes`);
  });
}

test("without `sweeps`, expired records stay", () => {
  const records = new Records<TestRecord>({ maxBytes: 1_000, sweeps: false });
  for (let index = 0; index < 100; index += 1) records.set(record(`old${index}`, 1), 0);
  for (let index = 0; index < 100; index += 1) records.set(record(`new${index}`, 9), 5);
  assert.equal(records.size, 200);
});

test("record names are unique for all policies, keys and ids", () => {
  const texts = ["", "a", "a:b", ":", "1", "1:a", "\0", "a\0", "b"];
  const names = ["p", "p1"].flatMap((policy) => {
    return texts.flatMap((key) => texts.map((id) => recordName(policy, key, id)));
  });
  assert.equal(new Set(names).size, 2 * texts.length ** 2);
});
