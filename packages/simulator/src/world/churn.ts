// Draws the faults of `churn`. In the first half of each period, one node or all of them stop or crash. They start
// again with their files, or a new node replaces the single one. Most periods also have a partition.

import type { Random } from "tidegate/internal";
import type { CheckedFault } from "../scenario/faults.ts";
import type { CheckedScenario } from "../scenario/scenario.ts";
import { below, createSeededRandom, STREAMS } from "./seeded-random.ts";

export function withChurn(scenario: CheckedScenario): CheckedScenario {
  const { churnUs, durationUs, seed } = scenario;
  if (churnUs === 0) return scenario;

  const random = createSeededRandom(seed, STREAMS.churn);
  const faults: CheckedFault[] = [];
  for (let fromUs = 0; fromUs + churnUs <= durationUs; fromUs += churnUs) {
    faults.push(...drawPeriod(scenario, fromUs, random));
  }
  return { ...scenario, faults };
}

function drawPeriod(
  { churnUs, regions }: CheckedScenario,
  fromUs: number,
  random: Random,
): CheckedFault[] {
  const nodes = [...regions.keys()];
  const oneIn = (chances: number) => below(random, chances) === 0;
  // Whole seconds, up to a quarter of the period.
  const drawUs = () => 1_000_000 * (1 + below(random, churnUs / 4_000_000));
  const drawSpanFrom = (atUs: number) => ({ atUs, untilUs: atUs + drawUs() });

  const victim = below(random, nodes.length);
  const hitsAll = oneIn(4);
  const keepsFiles = hitsAll || oneIn(2);
  const fault = oneIn(2) ? "crash" : "restart";
  const atUs = fromUs + drawUs();
  const faults: CheckedFault[] = [];
  for (const node of hitsAll ? nodes : [victim]) {
    faults.push({ fault, nodes: [node], keepsFiles, ...drawSpanFrom(atUs) });
  }

  // A node that stops for good needs a peer on its side, which takes over its counts.
  const needsHeir = !keepsFiles && fault === "restart";
  const together = needsHeir ? [victim, (victim + 1) % nodes.length] : [victim];
  const victimSide: number[] = [];
  const otherSide: number[] = [];
  for (const node of nodes) {
    const side = together.includes(node) || oneIn(2) ? victimSide : otherSide;
    side.push(node + 1);
  }
  if (otherSide.length > 0) {
    const span = drawSpanFrom(fromUs + drawUs());
    faults.push({
      fault: "partition",
      nodes,
      sides: [victimSide, otherSide],
      lost: "both",
      ...span,
    });
  }
  return faults;
}
