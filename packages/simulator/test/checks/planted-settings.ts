// Plants a fault for the checks "denials" and "bound": simulated nodes run with other settings than the checks expect.
// The traffic is one burst from one key.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import {
  type ConfigurationOptions,
  type Scenario,
  simulate,
  validateScenario,
} from "tidegate-simulator";
import { vi } from "vitest";
import { BoundCheck } from "../../src/checks/bound-check.ts";
import { DenialsCheck } from "../../src/checks/denials-check.ts";
import type { DecidedRequest } from "../../src/world/simulated-node.ts";

export type Settings = Partial<ConfigurationOptions>;

export const NODES = 5;
/** Unless the settings have other limits, the key has a bucket of this capacity. */
export const CAPACITY = 100;
export const BURST_FROM_MS = 4_000;
const BURST_MS = 80;

export const bucket = (capacity: number) => ({
  limits: [tokenBucket({ capacity, refill: "100/h" })],
});

export interface Trial {
  /** The settings that the checks expect. */
  readonly promised: Settings;
  /** What the nodes really use in place of these. */
  readonly planted?: Settings;
  readonly requests: number;
  /** "by-key", the default, sends all requests to one node. */
  readonly spread?: "by-key" | "round-robin";
  readonly isStoreDown?: boolean;
}

/** Runs the nodes with the planted settings, and checks their answers against the promised ones. */
export async function judge(trial: Trial) {
  const result = validateScenario(createScenario(trial.promised, trial));
  assert.ok("checked" in result);
  const scenario = result.checked;
  const configuration = scenario.configurations[0]!;
  const setup = { scenario, configuration, startUs: 1_000 * Date.UTC(2026, 0) };
  const isNeverDeniedByIdeal = () => true;
  const denials = new DenialsCheck(setup, isNeverDeniedByIdeal);
  const bound = new BoundCheck(setup);

  // Keep the real method, since the spy replaces it for all instances.
  const recordDenial = denials.answered.bind(denials);
  const spy = spyOnAnswers((answer, nowUs) => {
    recordDenial(answer, nowUs);

    // The check "bound" takes the limits from the answer, which has the planted ones.
    const parts = answer.parts.map((part) => ({ ...part, policy: configuration.policy }));
    bound.answered({ ...answer, parts });
  });
  const report = await simulate(createScenario({ ...trial.promised, ...trial.planted }, trial));
  spy.mockRestore();

  const outcome = report.configurations[0]!;
  return {
    falseDenials: outcome.falseDenials,
    denials: denials.verdict(),
    bound: bound.verdict({ ...outcome, lostUnits: new Map() }),
  };
}

/** A simulation has no hook for its answers, so this takes those that it gives to its own check. */
function spyOnAnswers(onAnswer: (answer: DecidedRequest, nowUs: number) => void) {
  return vi.spyOn(DenialsCheck.prototype, "answered").mockImplementation(onAnswer);
}

function createScenario(
  settings: Settings,
  { requests, spread = "by-key", isStoreDown }: Trial,
): Scenario {
  const arrivals = Array.from({ length: requests }, (_, index) => ({
    key: "k",
    atMs: (BURST_MS * index) / requests,
  }));
  return {
    name: "a burst",
    duration: "5s",
    nodes: { count: NODES },
    traffic: [{ requests: arrivals, from: `${BURST_FROM_MS}ms`, spread }],
    configurations: { only: { ...bucket(CAPACITY), ...settings } },
    faults: isStoreDown ? [{ fault: "store-refuses", at: "3s", for: "2s" }] : [],
  };
}
