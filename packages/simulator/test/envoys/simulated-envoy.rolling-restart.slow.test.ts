// With Envoy's quota protocol, each Envoy keeps a stream to a node, which assigns it a part of the limit. When an Envoy
// goes away, its part must reach the others soon, but must not be handed out twice. Here three simulated Envoys on two
// real quota nodes share a limit of 100 a second, in virtual time. One after the other is replaced, or loses its
// stream.

import assert from "node:assert/strict";
import { isFullSize } from "tidegate-test-support/size";
import { test } from "vitest";
import { createSeededRandom } from "../../src/world/seeded-random.ts";
import { VirtualTime } from "../../src/world/virtual-time.ts";
import { Fleet, LIMIT_PER_S } from "./fleet.ts";

const SECOND_US = 1_000_000;
/** When the first Envoy is replaced, or loses its stream. */
const FIRST_EVENT_S = 20;

interface Rollout {
  /** Requests for each one that the limit allows. */
  readonly demand: number;
  /** Seconds from one Envoy's event to that of the next. */
  readonly everyS: number;
  readonly event: EnvoyEvent;
}

/** `gapS` is the time from the stop of an Envoy to the start of its successor, and below 0 if that starts first. */
type EnvoyEvent =
  { readonly kind: "restart"; readonly gapS: number } | { readonly kind: "lost stream" };

type Random = ReturnType<typeof createSeededRandom>;

const PEAK_SPAN_S = 5;

/** Returns the share of denied requests from the first event on, and the busiest 5 s as a multiple of the limit. */
async function simulateRollout(rollout: Rollout, seed: number) {
  const time = new VirtualTime(0);
  const random = createSeededRandom(seed, 1);
  const fleet = new Fleet(time);

  scheduleEvents(rollout, { time, random, fleet });
  const { allowedBySecond, deniedShare } = await sendTraffic(rollout, { time, random, fleet });

  const allowedBySpan = allowedBySecond.map((_, from) =>
    allowedBySecond.slice(from, from + PEAK_SPAN_S).reduce((sum, allowed) => sum + allowed),
  );
  return { deniedShare, peakOverLimit: Math.max(...allowedBySpan) / (PEAK_SPAN_S * LIMIT_PER_S) };
}

interface World {
  readonly time: VirtualTime;
  readonly random: Random;
  readonly fleet: Fleet;
}

/** Starts three Envoys, and schedules the event of each at a random moment of its second. */
function scheduleEvents({ everyS, event }: Rollout, { time, random, fleet }: World): void {
  const envoys = [fleet.start(), fleet.start(), fleet.start()];

  for (const [index, envoy] of envoys.entries()) {
    const atUs = SECOND_US * (FIRST_EVENT_S + index * everyS + random.next());
    if (event.kind === "restart") {
      time.at(atUs, () => fleet.stop(envoy));
      time.at(atUs + SECOND_US * event.gapS, () => fleet.start());
    } else {
      time.at(atUs, () => fleet.closeStream(envoy));
    }
  }
}

/** Sends Poisson traffic to random Envoys until about 15 s after the last event. Counts it from the first event on. */
async function sendTraffic({ demand, everyS }: Rollout, { time, random, fleet }: World) {
  const endS = FIRST_EVENT_S + 2 * everyS + 15;
  const allowedBySecond = new Array<number>(endS).fill(0);
  const counts = { all: 0, denied: 0 };
  const drawPoissonGapS = () => -Math.log(1 - random.next()) / (demand * LIMIT_PER_S);

  for (let nowS = 0; nowS < endS; nowS += drawPoissonGapS()) {
    await time.runUntil(Math.floor(SECOND_US * nowS));
    const envoy = fleet.running[Math.floor(random.next() * fleet.running.length)]!;
    const isDenied = envoy.decide("acme") === "denied";
    if (nowS < FIRST_EVENT_S) continue;

    counts.all += 1;
    if (isDenied) counts.denied += 1;
    else allowedBySecond[Math.floor(nowS)]! += 1;
  }

  return { allowedBySecond, deniedShare: counts.denied / counts.all };
}

const SEEDS = isFullSize ? [1, 2, 3, 4, 5] : [1];

for (const { everyS, gapS } of [
  { everyS: 10, gapS: 2 },
  { everyS: 10, gapS: -2 },
  { everyS: 5, gapS: 1 },
  { everyS: 3, gapS: 0 },
  { everyS: 20, gapS: 10 },
]) {
  test(`a rolling restart denies at most 5 % at 80 % of the limit (every ${everyS} s, gap ${gapS} s)`, async () => {
    for (const seed of SEEDS) {
      const rollout: Rollout = { demand: 0.8, everyS, event: { kind: "restart", gapS } };
      const { deniedShare, peakOverLimit } = await simulateRollout(rollout, seed);

      assert.ok(deniedShare <= 0.05, `seed ${seed}: ${deniedShare} denied`);
      assert.ok(peakOverLimit <= 1.1, `seed ${seed}: ${peakOverLimit} × the limit`);
    }
  });
}

const EVENTS: Record<string, EnvoyEvent> = {
  "a rolling restart": { kind: "restart", gapS: 2 },
  "lost streams": { kind: "lost stream" },
};

for (const demand of [1, 1.2, 3]) {
  for (const [name, event] of Object.entries(EVENTS)) {
    test(`${name}: at a demand of ${demand}, at most 1.1 times the limit passes in any 5 s`, async () => {
      for (const seed of SEEDS) {
        const { peakOverLimit } = await simulateRollout({ demand, everyS: 10, event }, seed);
        assert.ok(peakOverLimit <= 1.1, `seed ${seed}: ${peakOverLimit} × the limit`);
      }
    });
  }
}
