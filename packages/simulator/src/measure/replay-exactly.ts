// One exact limiter is the ideal itself. So its replay needs neither nodes nor a network, and keeps no requests.

import type { ConfigurationReport } from "../reports/report.ts";
import type { ReplayedRequest } from "../scenario/replay.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import { VirtualTime } from "../world/virtual-time.ts";
import { createIdeal } from "./ideal.ts";
import { Meter } from "./meter.ts";
import type { RunSetup } from "./run-setup.ts";

const PROGRESS_STEPS = 1_000;

/** @param requests in the order of time. They replace those of the scenario's only stream. */
export async function replayExactly(
  setup: RunSetup,
  requests: Iterable<ReplayedRequest>,
): Promise<{ report: ConfigurationReport; deniedKeys: Set<string> }> {
  const time = new VirtualTime(setup.startUs);
  const meter = new Meter({ ...setup, isIdeal: true }, time);
  await play(setup, time, requests, (request) => meter.arrived(request));
  return { report: { ...meter.measured(), verdicts: [] }, deniedKeys: meter.deniedKeys };
}

/** Like `replayExactly`, without the time and memory for a whole report. */
export async function countDenials(setup: RunSetup, requests: Iterable<ReplayedRequest>) {
  const time = new VirtualTime(setup.startUs);
  let decided = 0;
  let denied = 0;
  const decide = createIdeal(setup, time, ({ atUs }, { allowed }) => {
    if (decided % PROGRESS_STEPS === 0) setup.progress?.(atUs / setup.scenario.durationUs);
    decided += 1;
    if (!allowed) denied += 1;
  });
  await play(setup, time, requests, decide);
  return denied;
}

async function play(
  { startUs, configuration }: RunSetup,
  time: VirtualTime,
  requests: Iterable<ReplayedRequest>,
  send: (request: SimulatedRequest) => void,
): Promise<void> {
  const traffic = configuration.traffic[0]!;
  for (const { atMs, key, cost = 1 } of requests) {
    const atUs = Math.round(atMs * 1_000);
    if (time.nextUs <= startUs + atUs) await time.runUntil(startUs + atUs);
    time.nowUs = startUs + atUs;
    send({ atUs, stream: 0, traffic, key, units: cost, node: 0 });
  }
}
