// Draws the faults of `churn`. In the first half of each period, one node stops or crashes, and a new one joins in its
// place. Most periods also have a partition. It leaves that node with its neighbour, which keeps its counts.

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
    const fault = below(random, 2) === 0 ? "crash" : "restart";
    faults.push({ fault, nodes: [ended], ...spanAt(fromUs + drawUs()) });
    const sides: number[][] = [[], []];
    const together = [ended, (ended + 1) % nodes.length];
    for (const node of nodes) sides[together.includes(node) ? 0 : below(random, 2)]!.push(node + 1);
    if (sides[1]!.length > 0)
      faults.push({ fault: "partition", nodes, sides, lost: "both", ...spanAt(fromUs + drawUs()) });
  }
  return { ...scenario, faults };
}
