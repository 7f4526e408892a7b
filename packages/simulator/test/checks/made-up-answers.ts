// Gives the checks of the simulator made-up answers of two fake nodes, in place of a simulation.

import assert from "node:assert/strict";
import { type CheckResult, type Scenario, VirtualTime, validateScenario } from "tidegate-simulator";
import type { Decision, Source } from "../../../tidegate/src/decisions/decision.ts";
import { Checkers } from "../../src/checks/checkers.ts";
import type { SimulatedNode } from "../../src/world/simulated-node.ts";

const NO_UNITS = { units: 0, allowedUnits: 0, idealUnits: 0 };
/** The beginning of a minute, and of a day. */
const START_US = 1_767_225_600_000_000;

/** What one exact limiter would have allowed. */
export const IDEAL_UNITS = 3;

/** What a node answered to a request. */
interface Answer {
  readonly node: number;
  readonly source: Source;
  readonly cost: number;
  readonly isDenied?: boolean;
}

interface Circumstances {
  /** Replaces fields of both nodes. */
  readonly nodeOptions?: Partial<SimulatedNode>;
  /** How many nodes the checks expect. Only nodes 0 and 1 ever answer. */
  readonly count?: number;
  readonly retryAfterMs?: number;
}

/** Returns node 0 or 1. It is idle, reaches the other one without lag, and stores no keys. */
function createFakeNode(index: number, fields: Partial<SimulatedNode>): SimulatedNode {
  const idle = { index, generation: 0, clockSteps: 0, clockUs: START_US, pending: 0, closing: 0 };
  const peers = [{ instance: `${1 - index}`, state: "reachable", lagMs: 0 }];
  const gossip = () => ({ instance: `${index}`, peers, keys: 0 });
  return { ...idle, gossip, ...fields } as unknown as SimulatedNode;
}

/** Returns the verdicts on answers that are all given for one key, 5 ms after the start. */
export function judge(
  options: Scenario["configurations"][string],
  answers: readonly Answer[],
  { nodeOptions = {}, count = 2, retryAfterMs = 1 }: Circumstances = {},
): CheckResult[] {
  const result = validateScenario({
    name: "checks",
    duration: "10s",
    nodes: { count },
    traffic: [{ rate: 1_000, keys: ["a"] }],
    configurations: { configuration: options },
  });
  assert.ok("checked" in result, JSON.stringify(result));

  const { checked } = result;
  const configuration = checked.configurations[0]!;
  const time = new VirtualTime(START_US);
  const subject = { scenario: checked, configuration, startUs: START_US };
  const checkers = new Checkers(subject, time, {
    units: () => NO_UNITS,
    isNeverDeniedByIdeal: () => false,
  });

  const nodes = [0, 1].map((index) => createFakeNode(index, nodeOptions));

  for (const { node: index, source, cost, isDenied } of answers) {
    const decision = { allowed: !isDenied, source, retryAfterMs } as Decision;
    checkers.answered({
      generation: 0,
      request: {
        atUs: 5_000,
        stream: 0,
        traffic: checked.traffic[0]!,
        key: "a",
        units: cost,
        node: index,
      },
      parts: [{ policy: configuration.policy, key: "a", cost }],
      endUs: undefined,
      decision,
      node: nodes[index]!,
      decidedUs: START_US + 5_000,
    });
  }

  const allowedUnits = answers
    .filter(({ isDenied }) => !isDenied)
    .reduce((sum, { cost }) => sum + cost, 0);
  const totals = { allowedUnits, idealUnits: IDEAL_UNITS, lostUnits: new Map() };
  return checkers.verdicts(nodes, totals);
}

export const verdictOf = (verdicts: readonly CheckResult[], check: CheckResult["check"]) => {
  return verdicts.find((verdict) => verdict.check === check);
};
