// Logs when the circuit to a store node opens or closes. For a circuit that flaps, it writes a few lines per minute.

import type { NodeChange } from "tidegate-control";
import type { Logger, Timers } from "tidegate-control/base";

/** Lines about one node that are written immediately in each span. One line at its end sums up further changes. */
const LINES_AT_ONCE = 6;
const SPAN_MS = 60_000;

/** @param name names the store in the log if it has a single node. */
export function createCircuitLog(logger: Logger, timers: Pick<Timers, "every">, name: string) {
  /** The nodes that have changed in this span. */
  const nodes = new Map<string, { readonly count: number; readonly last: NodeChange }>();

  const write = ({ node, state, since, reason }: NodeChange, leftOut?: number) => {
    const fields = { node: node || name, state, leftOut };
    if (state === "closed") logger.info(fields, "circuit closed: using the store again");
    else
      logger.warn({ ...fields, reason, since }, "circuit opened: falling back to onStoreFailure");
  };

  const stop = timers.every(SPAN_MS, () => {
    for (const { count, last } of nodes.values()) {
      if (count > LINES_AT_ONCE) write(last, count - LINES_AT_ONCE);
    }
    nodes.clear();
  });

  function changed(change: NodeChange): void {
    if (change.state !== "closed" && change.before !== "closed") {
      // Probes change the state a few times per second until the node answers.
      logger.debug({ node: change.node || name, state: change.state }, "circuit probed");
      return;
    }

    const count = 1 + (nodes.get(change.node)?.count ?? 0);
    nodes.set(change.node, { count, last: change });
    if (count <= LINES_AT_ONCE) write(change);
  }

  return { changed, stop };
}
