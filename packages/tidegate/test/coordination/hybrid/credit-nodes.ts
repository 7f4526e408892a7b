// The set-up for tests of credit: two "hybrid" nodes that share a limit of 100 a minute, and have their whole credit.
// A node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the store as a
// *payment*, or until time forgives them.

import assert from "node:assert/strict";
import { fixedWindow, type PolicyOptions } from "tidegate";
import { createHybridNodes, type HybridNodes, type HybridNodesOptions } from "./hybrid-nodes.ts";

export const LIMIT = 100;
export const LIMITS = [fixedWindow({ limit: LIMIT, window: "1m" })];
export const MAX_OVERSHOOT = 0.2;
/** The overshoot of 20 units, divided by two nodes. */
export const CREDIT = 10;
/** Time forgives the whole credit in one window. */
export const FORGIVE_UNIT_MS = 60_000 / CREDIT;
/** A payment is due once the debt exceeds 60 % of the credit. */
export const DUE_DEBT = 7;
/** A payment that is due leaves within this time. */
export const PAYMENT_INTERVAL_MS = 100;
/** A node has its whole credit after one window. */
export const WARM_UP_MS = 61_000;

export const OTHER_NODE = 1;
export const REQUEST = { policy: "api", key: "k" };

/** Creates the nodes and warms them up. `settings` are those of the policy "api". */
export async function createNodes(
  settings: Partial<PolicyOptions> = {},
  options: HybridNodesOptions = {},
): Promise<HybridNodes> {
  const nodes = createHybridNodes(
    settings.limits ?? LIMITS,
    { maxOvershoot: MAX_OVERSHOOT, ...settings },
    { count: 2, ...options },
  );
  assert.equal(
    nodes.limiter.checkNow(REQUEST),
    undefined,
    "the number of nodes is not certain yet",
  );
  await nodes.timer.advanceMs(WARM_UP_MS);
  return nodes;
}

/** Sends checks of one unit, one after the other. Returns the number of allowed ones. */
export function sendChecks(
  nodes: HybridNodes,
  { times, key = REQUEST.key, node = 0 }: { times: number; key?: string; node?: number },
): Promise<number> {
  return nodes.allowed(times, key, node);
}

/** Sends one check, and returns its decision. */
export function sendCheck(nodes: HybridNodes, { key = REQUEST.key, cost = 1, node = 0 } = {}) {
  return nodes.check(key, cost, node);
}

/** Uses up the limit, and leaves the first node with a debt of `DUE_DEBT`, whose payment the store has refused. */
export async function exhaustLimit(nodes: HybridNodes): Promise<void> {
  await sendCheck(nodes, { cost: LIMIT });
  await sendChecks(nodes, { times: DUE_DEBT });
  await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS);
}

/** Makes enough calls fail, on a key of their own, that the first node takes a store that is down for an outage. */
export async function openCircuit(nodes: HybridNodes): Promise<void> {
  await sendChecks(nodes, { times: 6, key: "other" });
}
