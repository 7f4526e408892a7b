// The times that --from and --to accept. A time without a zone is local.

import assert from "node:assert/strict";
import { test } from "vitest";
import { parseTime } from "../../../src/cli/admin/time-range.ts";

test("a time is a time of day that has passed, a duration ago, or in ISO 8601", () => {
  const nowMs = new Date(2027, 1, 2, 9, 30).getTime();

  assert.equal(parseTime("3:00", nowMs), new Date(2027, 1, 2, 3).toISOString());
  assert.equal(parseTime("23:15", nowMs), new Date(2027, 1, 1, 23, 15).toISOString());
  assert.equal(parseTime("2h", nowMs), new Date(2027, 1, 2, 7, 30).toISOString());
  assert.equal(parseTime("2027-01-31T03:00+01:00", nowMs), "2027-01-31T02:00:00.000Z");
  for (const text of ["25:00", "2027-13-45", "soon"])
    assert.throws(() => parseTime(text, nowMs), /must be a time/);
});
