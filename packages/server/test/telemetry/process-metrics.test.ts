import assert from "node:assert/strict";
import { test } from "vitest";
import type { Sample } from "../../src/telemetry/exposition.ts";
import { watchProcess } from "../../src/telemetry/process-metrics.ts";

test("the first scrape has the processor time since the start of the process", async () => {
  const { user, system } = process.cpuUsage();
  const usedSeconds = (user + system) / 1e6;
  const scrape = watchProcess("0.1.0");

  const metrics = await scrape();

  const { samples } = metrics.find(({ name }) => name === "process_cpu_seconds_total")!;
  assert.ok((samples as Sample[])[0]!.value >= usedSeconds);
});
