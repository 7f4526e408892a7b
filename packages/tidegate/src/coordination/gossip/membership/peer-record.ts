// A peer is the latest run of a node at one address. Times are in microseconds of the steady clock.

import type { PeerState } from "../../../ports/telemetry.ts";

/** A peer as of the last `Peers.refresh()`. */
export interface PeerRecord {
  readonly address: string;
  /** The id of its latest run, or NOT_SEEN. */
  readonly instance: string;
  readonly region: string;
  readonly state: PeerState;
  /** When `state` last changed. */
  readonly since: number;
  /** We have all its counts up to this time. */
  readonly asOf: number;
  /** It has all counts of its own peers up to this time. */
  readonly caughtUpUntil: number;
}

/** In place of the instance id of a member from which no counts have arrived. */
export const NOT_SEEN = "";

export function isReachable({ state }: PeerRecord): boolean {
  return state === "reachable";
}
