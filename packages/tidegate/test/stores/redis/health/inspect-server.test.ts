// The warning about a Redis that deletes counts if its memory is full.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createKeyNames } from "../../../../src/stores/redis/protocol/key.ts";
import { RedisStore } from "../../../../src/stores/redis/redis-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { settled } from "../../../support/manual-timer.ts";

/** Pings a Redis three times, a minute apart, and returns the warnings. It answers INFO with `first`, then `later`. */
async function warningsOf(first: string | Error, later = first): Promise<string[]> {
  let info = first;
  const clock = createManualClock();
  const warnings: string[] = [];
  const send = async (_key: string, [, script]: string[]) => {
    if (script!.includes("since")) return `1 ${clock.now()}`;
    if (!script!.includes("'INFO'")) return [1];
    if (info instanceof Error) throw info;
    return info;
  };
  const store = new RedisStore(
    { cluster: false, ordered: true, send },
    { text: "", sha: "" },
    {
      nameOf: createKeyNames("tidegate", undefined),
      prefix: "tidegate",
      maxBatch: 128,
      scheduler: { afterTick: () => {} },
      timer: { after: () => () => {} },
      clock,
      watchesData: true,
    },
  );

  store.attach({ onWarning: ({ message }) => void warnings.push(message) });
  for (let time = 0; time < 3; time += 1) {
    await store.ping();
    await settled();
    info = later;
    clock.advanceMs(60_000);
  }

  return warnings;
}

const infoWith = (policy: string) => `# Memory\r\nmaxmemory:0\r\nmaxmemory_policy:${policy}\r\n`;

for (const policy of ["volatile-lru", "volatile-ttl", "allkeys-lfu"]) {
  test(`trap 27: ${policy} causes one warning`, async () => {
    const [warning, ...others] = await warningsOf(infoWith(policy));
    assert.match(warning!, new RegExp(`^Redis has maxmemory-policy ${policy}:`));
    assert.deepEqual(others, []);
  });
}

test("noeviction causes no warning, nor does a user without the permission for INFO", async () => {
  assert.deepEqual(await warningsOf(infoWith("noeviction")), []);
  assert.deepEqual(await warningsOf(new Error("NOPERM")), []);
});

test("a policy that is set at run time causes the same warning", async () => {
  const evicting = infoWith("volatile-ttl");
  assert.deepEqual(await warningsOf(infoWith("noeviction"), evicting), await warningsOf(evicting));
});
