// Draws the faults of `churn`. In the first half of each period, one node or all of them stop or crash. They start
// again with their files, or a new node replaces the single one. Most periods also have a partition.

import type { CheckedFault } from "../scenario/faults.ts";
import type { CheckedScenario } from "../scenario/scenario.ts";
import { below, createSeededRandom } from "./seeded-random.ts";

export function withChurn(scenario: CheckedScenario): CheckedScenario {
  const { churnUs, durationUs, regions, seed } = scenario;
  if (churnUs === 0) return scenario;
  const random = createSeededRandom(seed, 8);
  const drawUs = () => 1_000_000 * (1 + below(random, churnUs / 4_000_000));
  const spanAt = (atUs: number) => ({ atUs, untilUs: atUs + drawUs() });
  const nodes = [...regions.keys()];
  const faults: CheckedFault[] = [];
  for (let fromUs = 0; fromUs + churnUs <= durationUs; fromUs += churnUs) {
    const ended = below(random, nodes.length);
    const endsAll = below(random, 4) === 0;
    const keepsFiles = endsAll || below(random, 2) === 0;
    const fault = below(random, 2) === 0 ? "crash" : "restart";
    const atUs = fromUs + drawUs();
    for (const node of endsAll ? nodes : [ended])
      faults.push({ fault, nodes: [node], keepsFiles, ...spanAt(atUs) });
    const sides: number[][] = [[], []];
    // A node that stops for good needs a peer that takes its counts.
    const together =
      keepsFiles || fault === "crash" ? [ended] : [ended, (ended + 1) % nodes.length];
    for (const node of nodes) sides[together.includes(node) ? 0 : below(random, 2)]!.push(node + 1);
    if (sides[1]!.length > 0)
      faults.push({ fault: "partition", nodes, sides, lost: "both", ...spanAt(fromUs + drawUs()) });
  }
  return { ...scenario, faults };
}
