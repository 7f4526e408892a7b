// One exact limiter is the ideal itself. So its replay needs neither nodes nor a network, and keeps no requests.

import type { ConfigurationReport } from "../reports/report.ts";
import type { ReplayedRequest } from "../scenario/replay.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import { VirtualTime } from "../world/virtual-time.ts";
import { createIdeal } from "./ideal.ts";
import { Meter } from "./meter.ts";
import type { Subject } from "./subject.ts";

const PROGRESS_STEPS = 1_000;

/** @param requests in the order of time. They replace those of the scenario's only stream. */
export async function replayExactly(
  subject: Subject,
  requests: Iterable<ReplayedRequest>,
): Promise<{ report: ConfigurationReport; deniedKeys: Set<string> }> {
  const time = new VirtualTime(subject.startUs);
  const meter = new Meter({ ...subject, isIdeal: true }, time);
  await play(subject, time, requests, (request) => meter.arrived(request));
  return { report: { ...meter.measured(), verdicts: [] }, deniedKeys: meter.deniedKeys };
}

/** Like `replayExactly`, without the time and memory for a whole report. */
export async function countDenials(subject: Subject, requests: Iterable<ReplayedRequest>) {
  const time = new VirtualTime(subject.startUs);
  let [decided, denied] = [0, 0];
  const decide = createIdeal(subject, time, ({ atUs }, { allowed }) => {
    if (decided++ % PROGRESS_STEPS === 0) subject.progress?.(atUs / subject.scenario.durationUs);
    if (!allowed) denied += 1;
  });
  await play(subject, time, requests, decide);
  return denied;
}

async function play(
  { startUs, configuration }: Subject,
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
