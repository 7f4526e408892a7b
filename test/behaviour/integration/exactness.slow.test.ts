// Two service processes on one Redis keep a limit exactly. `npm run bench -- exactness` does the same with 110,000
// requests for each limit.

import assert from "node:assert/strict";
import { showExactness } from "tidegate-test-support/exactness";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";

const REQUESTS = sized(10_000, 2_000);

test("two services on one Redis allow exactly the limit", {
  skip: withoutRedis,
}, async () => {
  const results = await showExactness({ requests: REQUESTS, concurrency: 256, roomMs: 10_000 });

  assert.deepEqual(
    results.map(({ limit }) => limit),
    ["fixed window", "token bucket"],
  );
  for (const result of results) {
    const { errors, allowed, unanswered, expected, recorded, requests } = result;
    assert.deepEqual({ errors, recorded }, { errors: 0, recorded: expected });
    const answers = `${allowed} allowed, ${unanswered} unanswered, ${expected} expected`;
    assert.ok(allowed <= expected && expected <= allowed + unanswered, answers);
    // The refill, and so the number of allowed requests, depends on the speed of the machine.
    assert.ok(requests >= REQUESTS && allowed < requests, `${allowed} of ${requests}`);
  }
});
