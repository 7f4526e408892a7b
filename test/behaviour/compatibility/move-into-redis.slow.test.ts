// The recorded folder of each release, in a service that upgrades and gets a Redis in one step.

import assert from "node:assert/strict";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { RELEASES } from "tidegate-test-support/release";
import { test } from "vitest";
import { restoreFolder } from "./folder-dump.ts";
import { redisWith } from "./library-formats.ts";
import { startIn } from "./sample-service.ts";
import { readSample } from "./samples.ts";

test.skipIf(withoutRedis).for(Object.keys(RELEASES))(
  "the counts of %s move into Redis",
  async (version, context) => {
    const { url, client: redis } = await redisWith(context);
    const folder = restoreFolder(readSample("service-folder", version));
    const { client } = await startIn(context, folder, { settings: { store: url } });

    assert.equal((await redis.keys("*{bucket:ann}")).length, 1);
    assert.equal((await client.usage({ policy: "bucket", key: "ann" })).limits[0]!.used, 3);
  },
);
