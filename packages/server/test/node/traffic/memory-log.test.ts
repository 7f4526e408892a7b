import assert from "node:assert/strict";
import { test } from "vitest";
import { ServiceTelemetry } from "../../../../control/src/traffic/service-telemetry.ts";
import { createMemoryLog } from "../../../src/node/traffic/memory-log.ts";
import { createLogLines } from "../../service-support.ts";

test("full memory is logged once, and once when there is room again", () => {
  const facts = { source: "local", soft: false, shadow: false } as const;
  const policy = { ...facts, onStoreFailure: "allow" } as const;
  const telemetry = new ServiceTelemetry({ api: policy, login: policy });
  const log = createLogLines();
  const poll = createMemoryLog(log, telemetry);

  // The log looks at the counters whenever it is polled. Memory overflows before three of these polls.
  poll();
  for (let turn = 0; turn < 3; turn += 1) {
    telemetry.count("memory_overflow", "login");
    poll();
  }
  poll();
  poll();

  assert.deepEqual(log.lines, [
    {
      level: "warn",
      fields: { policies: ["login"] },
      message: "memory is full of rate-limited keys, so new keys share counts; raise maxMemory",
    },
    { level: "info", fields: {}, message: "memory has room for new keys again" },
  ]);
});
