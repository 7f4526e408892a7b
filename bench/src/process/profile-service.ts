// Profiles a service in a process of its own, so that the profiler slows down no measurement.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  startTidegate,
  TIDEGATE_COMMAND,
  type TidegateProcess,
} from "../../../test/support/tidegate-process.ts";
import type { Profile } from "../report/section.ts";
import { topLines } from "./top-lines.ts";

/** Runs `load` twice, and returns the profile of the second run. Without a load, returns the profile of the start. */
export async function profileService(
  { contender, yaml }: { readonly contender: string; readonly yaml: string },
  load?: (service: TidegateProcess) => Promise<unknown>,
): Promise<Profile> {
  const directory = mkdtempSync(join(tmpdir(), "tidegate-profile-"));
  const options = ["--cpu-prof", `--cpu-prof-dir=${directory}`, "--cpu-prof-name=profile"];
  const service = await startTidegate(yaml, 20, TIDEGATE_COMMAND, options);
  const startedMs = performance.now() - service.readyMs;
  try {
    await load?.(service);
    const fromMs = load === undefined ? 0 : performance.now() - startedMs;
    await load?.(service);
    const toMs = performance.now() - startedMs;
    // Node writes the profile when the process ends.
    await service.drain();
    const profile = JSON.parse(readFileSync(join(directory, "profile"), "utf8"));
    return { contender, lines: topLines(profile, { fromMs, toMs }) };
  } finally {
    await service.stop();
    rmSync(directory, { recursive: true });
  }
}
