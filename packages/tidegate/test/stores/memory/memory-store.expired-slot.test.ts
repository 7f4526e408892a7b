// An expired key is requested again in the same check that sweeps it. Its new units must not be lost.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, memoryStore } from "tidegate";
import { it } from "vitest";

it("an expired key is counted correctly, whichever check sweeps its slot", async () => {
  // The sweep runs at every eighth check of a known key, so one of these many offsets meets it.
  for (let peeks = 0; peeks < 32; peeks += 1) {
    let nowUs = 1_700_000_000_000_000;
    const limiter = createLimiter({
      policies: { api: { limits: [fixedWindow({ limit: 1, window: "1s" })] } },
      store: memoryStore({ clock: { now: () => nowUs } }),
    });
    const request = { policy: "api", key: "k" };
    await limiter.check(request);
    for (let peeked = 0; peeked < peeks; peeked += 1) await limiter.peek(request);

    nowUs += 2_000_000;
    assert.equal((await limiter.check(request)).allowed, true);
    assert.equal((await limiter.check(request)).allowed, false, `after ${peeks} peeks`);
  }
});
