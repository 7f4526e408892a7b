// A fault: how to cause and repair it on running servers, and its permitted effects on decisions.

import type { Nodes } from "./nodes.ts";
import type { Connection } from "./orders.ts";

/** Traffic from the nodes, counted by a proxy in front of the server. */
export interface Heard {
  /** NaN if the proxy did not accept any. */
  readonly connections: number;
  readonly probes: number;
  /** Script calls, which carry decisions. */
  readonly checks: number;
}

/** Running servers, and how to make them fail. */
export interface Scene {
  readonly connection: Connection;
  /** Causes the fault; resolves when it is in effect. */
  begin(nodes: Nodes): Promise<void>;
  /** Repairs the fault; resolves when the store can be used again. */
  end(nodes: Nodes): Promise<void>;
  /** Traffic to the server so far, if it is counted. */
  heard?(): Heard;
  /** Whether a key is on a failing part of the store. Default: all keys are. */
  isDown?(policy: string, key: string): boolean;
  stop(): Promise<void>;
}

/** One kind of failure. */
export interface Fault {
  /** In kebab-case, for the command line. */
  readonly name: string;
  /** Title in the table. */
  readonly title: string;
  /**
   * How much of the store is left: `down` means no decisions; `some`, decisions for some keys or some of the time;
   * `all`, all decisions in time, as far as the machine is fast enough.
   */
  readonly leaves: "down" | "some" | "all";
  /** How often the counters are lost; default 0. */
  readonly losses?: number;
  /** Whether the fault begins before the nodes start. */
  readonly fromTheStart?: true;
  /** Whether the store answers too late for checks, but in time for payments and the count of nodes. */
  readonly isOnlySlow?: true;
  /** Duration; by default that of the other faults. */
  readonly lastsMs?: number;
  open(): Promise<Scene>;
}
