// A Redis whose maxmemory-policy is not "noeviction" deletes counts if its memory is full. The store reads that setting
// from INFO, at most once a minute, and warns of it once. The tests ping a store over a fake Redis.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createKeyNames, KEY_VERSION } from "../../../../src/stores/redis/protocol/key.ts";
import { RedisStore } from "../../../../src/stores/redis/redis-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { settled } from "../../../support/manual-timer.ts";

const PINGS = 3;
const MINUTE_MS = 60_000;

/** Pings a Redis once a minute, and returns the warnings. Its answer to INFO may change after the first ping. */
async function warningsOf(firstInfo: string | Error, laterInfo = firstInfo): Promise<string[]> {
  let info = firstInfo;
  const clock = createManualClock();
  const warnings: string[] = [];
  const send = async (_key: string, [, script]: string[]) => {
    // The store detects lost data by a mark, "since writes format". If its writes rise, none was lost.
    const writesMark = script!.includes("since");
    if (writesMark) return `1 ${clock.now()} ${KEY_VERSION}`;

    const readsInfo = script!.includes("'INFO'");
    if (!readsInfo) return [1];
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
  for (let ping = 0; ping < PINGS; ping += 1) {
    await store.ping();
    await settled();
    info = laterInfo;
    clock.advanceMs(MINUTE_MS);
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
