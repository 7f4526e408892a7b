import assert from "node:assert/strict";
import { afterEach, test, vi } from "vitest";
import { readHeapBytes } from "../../src/platform/heap.ts";

const MIB = 2 ** 20;

afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

test.for([
  ["", undefined, 900],
  ["", 64, 64],
  ["--max-old-space-size=128", 64, 128],
  ["--max-old-space-size-percentage=25 --max-old-space-size=128", 4_096, 250],
  ["--max-old-space-size-percentage 12.5", undefined, 125],
] as const)(
  "the heap follows the options '%s' and a worker's limit of %s",
  ([options, workerMib, mib]) => {
    const modules: Record<string, object> = {
      v8: { getHeapStatistics: () => ({ heap_size_limit: 900 * MIB }) },
      os: { totalmem: () => 8_000 * MIB },
      worker_threads: { resourceLimits: { maxOldGenerationSizeMb: workerMib } },
    };
    vi.spyOn(process, "getBuiltinModule").mockImplementation((name) => modules[name]);
    vi.spyOn(process, "constrainedMemory").mockReturnValue(1_000 * MIB);
    vi.stubEnv("NODE_OPTIONS", options);
    assert.equal(readHeapBytes(), mib * MIB);
  },
);
