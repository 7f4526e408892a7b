// Two service processes on one Redis keep a limit exactly. `npm run bench -- exactness` does the same with 110,000
// requests for each limit.

import assert from "node:assert/strict";
import { test } from "node:test";
import { showExactness } from "../../support/exactness.ts";
import { withoutRedis } from "../../support/redis-server.ts";
import { sized } from "../../support/size.ts";

const REQUESTS = sized(10_000, 2_000);

test("two services on one Redis admit exactly what the limits allow", {
  skip: withoutRedis,
}, async () => {
  const results = await showExactness({ requests: REQUESTS, concurrency: 256, roomMs: 10_000 });
  assert.deepEqual(
    results.map(({ limit }) => limit),
    ["fixed window", "token bucket"],
  );
  for (const result of results) {
    const { errors, admitted, unanswered, allowed, recorded, requests } = result;
    assert.deepEqual({ errors, recorded }, { errors: 0, recorded: allowed });
    const answers = `${admitted} admitted, ${unanswered} unanswered, ${allowed} allowed`;
    assert.ok(admitted <= allowed && allowed <= admitted + unanswered, answers);
    // The refill, and so the number of admitted requests, depends on the speed of the machine.
    assert.ok(requests >= REQUESTS && admitted < requests, `${admitted} of ${requests}`);
  }
});
