// The sentences in which the status describes an outage of Redis: since when, for which nodes, with what effect on the
// policies, and why.

import { needsStore } from "tidegate/internal/options";
import { hasOutage } from "tidegate-control";
import { listFirstNames, OUTAGE_EFFECTS } from "../../base/words.ts";
import type { ServiceNode } from "../service-node.ts";
import type { NodeStatus, PolicyTraffic } from "./status-resources.ts";

/** Whether the caller may see a policy. */
export type IsShown = (policy: string) => boolean;

/** Describes the present outage, or else one of the last minute. Returns no sentences if there was none. */
export function describeOutage(
  node: ServiceNode,
  { nodes, traffic }: { nodes: readonly NodeStatus[]; traffic: readonly PolicyTraffic[] },
  isShown: IsShown,
): string[] {
  const cutOff = nodes.filter(({ readiness }) => hasOutage(readiness));
  if (cutOff.length > 0) return describePresentOutage(node, { nodes, cutOff }, isShown);
  return describeRecentOutage(traffic.filter(({ policy }) => isShown(policy)));
}

/** Returns the effect of an outage of Redis, and then its causes. `cutOff` has the nodes that cannot reach Redis. */
function describePresentOutage(
  node: ServiceNode,
  { nodes, cutOff }: Record<"nodes" | "cutOff", readonly NodeStatus[]>,
  isShown: IsShown,
): string[] {
  const openCircuits = cutOff
    .flatMap(({ readiness }) => readiness.circuits)
    .filter(({ state }) => state !== "closed");

  const startTimes = openCircuits.map(({ since }) => since);
  if (node.storeWatch.state === "unavailable") startTimes.push(node.storeWatch.since);
  const since = startTimes.length > 0 ? ` since ${startTimes.sort()[0]}` : "";

  const names = cutOff.map(({ name }) => name);
  const forNodes = cutOff.length < nodes.length ? ` for ${listFirstNames(names)}` : "";
  const effects = describeEffects(node, isShown);

  // Each shard of a Cluster has a circuit with its address. A single server has one without a name.
  const shards = [...new Set(openCircuits.map((circuit) => circuit.node))];
  const isPartial = shards.length > 0 && !shards.includes("");
  const headline = isPartial
    ? `Redis at ${listFirstNames(shards)} is down${forNodes}${since}. For its keys, ${effects}.`
    : `Redis is down${forNodes}${since}: ${effects}.`;

  const causes = cutOff.map(({ readiness }) => `Cause: ${readiness.reason ?? "no answer"}.`);
  return [headline, ...new Set(causes)];
}

/** For example: "`api` allows all requests; `login` denies all requests". */
function describeEffects({ control }: ServiceNode, isShown: IsShown): string {
  const affected = [...control.policies.byName].filter(
    ([name, { coordination }]) => isShown(name) && needsStore(coordination),
  );
  const byMode = Map.groupBy(affected, ([, { definition, storeSettings }]): string =>
    definition.shadow ? "allow" : storeSettings.onStoreFailure,
  );

  const effects = Object.entries(OUTAGE_EFFECTS).flatMap(([mode, { singular, plural }]) => {
    const names = byMode.get(mode)?.map(([name]) => `\`${name}\``);
    if (names === undefined) return [];
    return `${listFirstNames(names)} ${names.length > 1 ? plural : singular}`;
  });
  return effects.join("; ") || "no policy uses it";
}

function describeRecentOutage(traffic: readonly PolicyTraffic[]): string[] {
  const names = traffic.filter(({ degraded }) => degraded > 0).map(({ policy }) => `\`${policy}\``);
  if (names.length === 0) return [];
  return [`In the last minute, ${listFirstNames(names)} answered some requests without Redis.`];
}
