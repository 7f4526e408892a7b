// This version reads the samples of all versions so far. Never change a sample to make this pass. To add those of a new
// release: `TIDEGATE_TEST_RECORD=0.2 npm test -- test/behaviour/compatibility/samples.slow.test.ts`.

import assert from "node:assert/strict";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { join } from "node:path";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { beforeEach, test, vi } from "vitest";
import type { StoredFormat } from "./format.ts";
import { FORMATS, listSamples, readSample, SAMPLES } from "./samples.ts";

// The name of a node has that of its machine, which does not belong in a sample.
beforeEach(() => {
  vi.spyOn(os, "hostname").mockImplementation(() => "sample");
  syncBuiltinESMExports();
});

const RECORD = process.env.TIDEGATE_TEST_RECORD;
const optionsOf = (name: string) => ({ skip: name.startsWith("redis") && withoutRedis });

for (const [name, format] of Object.entries<StoredFormat<unknown>>(FORMATS)) {
  test(
    `${name}: a sample of this version can be recorded and read`,
    optionsOf(name),
    async (context) => {
      const text = JSON.stringify(await format.record(context), undefined, 1);
      await format.read(context, JSON.parse(text));

      if (RECORD === undefined) return;
      const path = join(SAMPLES, RECORD, `${name}.sample`);
      mkdirSync(join(SAMPLES, RECORD), { recursive: true });
      if (!existsSync(path)) writeFileSync(path, `${text}\n`);
    },
  );
}

for (const { version, name } of listSamples()) {
  test(`${name}: the sample of ${version} is read`, optionsOf(name), (context) =>
    (FORMATS[name] as StoredFormat<unknown>).read(context, readSample(name, version)),
  );
}

test("each format has a sample", () => {
  const sampled = new Set(listSamples().map(({ name }) => name));

  assert.deepEqual(sampled, new Set(Object.keys(FORMATS)));
});
