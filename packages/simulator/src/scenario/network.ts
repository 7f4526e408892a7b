// The network options of a scenario and of its "network" faults.

import { decimal, optional, type Schema, type SectionOf, section } from "tidegate-schema";

const milliseconds = optional(decimal(0, 60_000));
const share = optional(decimal(0, 1));

const linkEntries = {
  /** Minimum one-way latency. Default 0.25. */
  latencyMs: milliseconds,
  /** Mean of the random delay on top of `latencyMs`, exponentially distributed. Default 0.1. */
  jitterMs: milliseconds,
  /** Share of messages that are lost, 0 to 1. Default 0. */
  loss: share,
};

/** A network link between a node and the store, or between two nodes. */
export type LinkOptions = SectionOf<typeof linkEntries>;

export const networkEntries = {
  ...linkEntries,
  /** Share of messages between nodes that arrive twice, 0 to 1. Default 0. */
  duplication: share,
  /** Share of messages between nodes that are delayed, so that later ones overtake them, 0 to 1. Default 0. */
  reordering: share,
  /** Longest delay of a reordered message. Default 200. */
  reorderingMs: milliseconds,
  /** Links from one region to another. Default { latencyMs: 40, jitterMs: 2, loss: 0 }. */
  betweenRegions: optional<Schema<LinkOptions>>(section(linkEntries, "{ latencyMs: 40 }")),
};

/** The network between the nodes, and between the nodes and the store. */
export type NetworkOptions = SectionOf<typeof networkEntries>;

export const network: Schema<NetworkOptions> = section(networkEntries, "{ latencyMs: 1 }");

/** Network options with all defaults filled in. */
export interface CheckedNetwork extends Required<Omit<NetworkOptions, "betweenRegions">> {
  readonly betweenRegions: Required<LinkOptions>;
}

export const DEFAULT_NETWORK: CheckedNetwork = {
  latencyMs: 0.25,
  jitterMs: 0.1,
  loss: 0,
  duplication: 0,
  reordering: 0,
  reorderingMs: 200,
  betweenRegions: { latencyMs: 40, jitterMs: 2, loss: 0 },
};

/** Fills in missing options from `defaults`. */
export function completeNetwork(defaults: CheckedNetwork, given?: NetworkOptions): CheckedNetwork {
  const betweenRegions = { ...defaults.betweenRegions, ...given?.betweenRegions };
  return { ...defaults, ...given, betweenRegions };
}
