import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedWindow } from "tidegate";
import { LeaseTable } from "../../../src/coordination/hybrid/lease-table.ts";
import { createPolicy } from "../../../src/policy/policy.ts";

const limits = [fixedWindow({ limit: 9, window: "1h" })];
const api = createPolicy("api", { limits });
const web = createPolicy("web", { limits });

test("leases are stored by policy and key, and dropped", () => {
  const table = new LeaseTable();
  assert.equal(table.find("api", "k"), undefined);
  const lease = table.create(api, "k", 0);
  const other = table.create(web, "k", 0);
  assert.equal(table.find("api", "k"), lease);
  assert.equal(table.find("web", "k"), other);
  assert.deepEqual([...table.all()], [lease, other]);
  table.drop(lease);
  assert.equal(lease.isDropped, true);
  assert.equal(table.find("api", "k"), undefined);
  const next = table.create(api, "k", 0);
  table.drop(lease);
  assert.equal(table.find("api", "k"), next, "the next one of the key stays");
});

test("a lease is visited once: when it is due, and after a second at the latest", () => {
  const table = new LeaseTable();
  const leases = [0, 100, 200].map((ms) => table.create(api, `${ms}`, ms * 1_000));
  assert.deepEqual(table.takeDue(999_999), []);
  assert.deepEqual(table.takeDue(1_100_000), leases.slice(0, 2));
  assert.equal(table.size, 1);
  table.watch(leases[0]!, 9_000_000, 1_100_000);
  table.watch(leases[2]!, 1_150_000, 1_100_000);
  assert.deepEqual(table.takeDue(1_150_000), [leases[2]]);
  assert.deepEqual(table.takeDue(2_099_999), []);
  assert.deepEqual(table.takeDue(2_100_000), [leases[0]]);
  assert.equal(table.size, 0);
});

test("after a clock step back, all leases are visited", () => {
  const table = new LeaseTable();
  const leases = ["a", "b"].map((key) => table.create(api, key, 3_600_000_000));
  assert.deepEqual(table.takeDue(0), leases);
});
