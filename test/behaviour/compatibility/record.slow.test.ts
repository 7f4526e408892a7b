// This version reads what it writes. These tests also save new samples, as docs/design/formats.md describes.
// Needs its own process: it replaces the name of the machine.

import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { beforeEach, test, vi } from "vitest";
import { FORMATS, type FormatName, recordSample, testOptionsOf } from "./samples.ts";

// The name of a node has that of its machine, which does not belong in a sample.
beforeEach(() => {
  vi.spyOn(os, "hostname").mockImplementation(() => "sample");
  syncBuiltinESMExports();
});

// The table needs a real PostgreSQL, so test/outside/upgrade/postgres-sample.test.ts records it.
const names = (Object.keys(FORMATS) as FormatName[]).filter(
  (name) => name !== "postgres-table" && FORMATS[name].record !== undefined,
);

for (const name of names) {
  test(
    `${name}: a sample of this version can be recorded and read`,
    testOptionsOf(name),
    (context) => recordSample(context, name),
  );
}
