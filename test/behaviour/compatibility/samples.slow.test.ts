// This version reads the samples of all versions so far. Never change a sample to make this pass: users have stored
// such data. docs/design/formats.md describes how to change a format.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { StoredFormat } from "./format.ts";
import { FORMATS, listSamples, readSample, testOptionsOf } from "./samples.ts";

for (const { version, name } of listSamples()) {
  test(`${name}: the sample of ${version} is read`, testOptionsOf(name), (context) =>
    (FORMATS[name] as StoredFormat<unknown>).read(context, readSample(name, version)),
  );
}

test("each format has a sample", () => {
  const sampled = new Set(listSamples().map(({ name }) => name));

  assert.deepEqual(sampled, new Set(Object.keys(FORMATS)));
});
