// Registers this node in Redis, and reads how many other nodes are there. The coordination "hybrid" and the fallback
// "share" divide limits by that number.

import { reasonOf } from "../../errors.ts";
import type { RosterCounts } from "../../ports/shared-store.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { lacksPermission } from "./faults.ts";
import { ANNOUNCE } from "./protocol/announce.ts";
import type { ScriptCalls } from "./script-calls.ts";

export class Announcer {
  readonly #calls: ScriptCalls;
  /** The Redis key with all registered nodes. */
  readonly #key: string;
  readonly #warn: (warning: Warning) => void;
  /** Whether a missing permission was reported since the last announcement that succeeded. */
  #hasWarned = false;

  constructor(calls: ScriptCalls, prefix: string, warn: (warning: Warning) => void) {
    this.#calls = calls;
    this.#key = `${prefix}:nodes`;
    this.#warn = warn;
  }

  /**
   * Registers `node` for the next `ttlMs`; 0 removes it.
   * @param roster the names of its policies that depend on the number of nodes, as one string.
   * @returns each roster with the number of nodes that have it.
   */
  async announce(node: string, ttlMs: number, roster: string): Promise<RosterCounts> {
    const args = ["EVAL", ANNOUNCE, "1", this.#key, node, String(ttlMs), roster];
    try {
      const reply = (await this.#calls.sendAlone("announce", args)) as unknown[][];
      this.#hasWarned = false;
      return reply.map(([names, nodes]) => [String(names), Number(nodes)]);
    } catch (error) {
      this.#warnIfForbidden(reasonOf(error));
      throw error;
    }
  }

  /** Checks use other Redis commands. They go on working, so nothing else would reveal the missing permission. */
  #warnIfForbidden(reason: string): void {
    if (this.#hasWarned || !lacksPermission(reason)) return;
    this.#hasWarned = true;

    const message =
      `The nodes cannot be counted: ${reason}. Until you grant that permission, "hybrid" gives no credit, ` +
      'and onStoreFailure "share" divides limits by expectedNodes or by the last known number of nodes.';
    this.#warn({ code: "TIDEGATE_NODES_NOT_COUNTED", message });
  }
}
