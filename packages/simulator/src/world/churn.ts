// Draws the faults of `churn`. In the first half of each period, one node or all of them stop or crash. They start
// again with their files, or a new node replaces the single one. Most periods also have a partition.

import type { Random } from "tidegate/internal";
import type { CheckedFault } from "../scenario/faults.ts";
import type { CheckedScenario } from "../scenario/scenario.ts";
import { below, createSeededRandom, STREAMS } from "./seeded-random.ts";

const SECOND_US = 1_000_000;

/** One period of churn, with its random draws. */
interface Period {
  /** All nodes, counted from 0. */
  readonly nodes: readonly number[];
  readonly fromUs: number;
  readonly oneIn: (chances: number) => boolean;
  /** Returns a duration of whole seconds, up to a quarter of the period. */
  readonly drawUs: () => number;
}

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

/** The order of the draws is part of what a seed means. Changing it changes the reports. */
function drawPeriod(
  { churnUs, regions }: CheckedScenario,
  fromUs: number,
  random: Random,
): CheckedFault[] {
  const period: Period = {
    nodes: [...regions.keys()],
    fromUs,
    oneIn: (chances) => below(random, chances) === 0,
    drawUs: () => SECOND_US * (1 + below(random, churnUs / (4 * SECOND_US))),
  };

  const victim = below(random, period.nodes.length);
  const hitsAll = period.oneIn(4);
  const keepsFiles = hitsAll || period.oneIn(2);
  const fault = period.oneIn(2) ? "crash" : "restart";
  const outages = drawOutages(period, hitsAll ? period.nodes : [victim], { fault, keepsFiles });

  // A node that stops for good needs a peer on its side, which takes over its counts.
  const needsHeir = !keepsFiles && fault === "restart";
  const heir = (victim + 1) % period.nodes.length;
  const partition = drawPartition(period, needsHeir ? [victim, heir] : [victim]);
  return partition ? [...outages, partition] : outages;
}

/** The nodes go down together, and each comes back at its own time. */
function drawOutages(
  { fromUs, drawUs }: Period,
  nodes: readonly number[],
  kind: { readonly fault: "crash" | "restart"; readonly keepsFiles: boolean },
): CheckedFault[] {
  const { fault, keepsFiles } = kind;
  const atUs = fromUs + drawUs();
  const outages: CheckedFault[] = [];
  for (const node of nodes) {
    outages.push({ fault, nodes: [node], keepsFiles, atUs, untilUs: atUs + drawUs() });
  }
  return outages;
}

/** Puts each node on a random side, except those that stay `together`. Returns undefined if all are on one side. */
function drawPartition(
  { nodes, fromUs, oneIn, drawUs }: Period,
  together: readonly number[],
): CheckedFault | undefined {
  const firstSide: number[] = [];
  const secondSide: number[] = [];
  for (const node of nodes) {
    const side = together.includes(node) || oneIn(2) ? firstSide : secondSide;
    // Unlike `nodes`, `sides` counts from 1, as the report shows it.
    side.push(node + 1);
  }
  if (secondSide.length === 0) return undefined;

  const atUs = fromUs + drawUs();
  const untilUs = atUs + drawUs();
  return { fault: "partition", nodes, sides: [firstSide, secondSide], lost: "both", atUs, untilUs };
}
