// Logs when the circuit to a store node opens or closes. For a circuit that flaps, it writes a few lines per minute.

import type { Timers } from "../../base/timers.ts";
import type { Logger } from "../../telemetry/logger.ts";
import { MAX_NODES, type NodeChange } from "./store-circuits.ts";

/** Lines about one node that are written immediately in each span. One line at its end sums up further changes. */
const LINES_AT_ONCE = 6;
const SPAN_MS = 60_000;

interface FlapPeriod {
  startedMs: number;
  lines: number;
  leftOut: number;
  last: NodeChange;
  cancel: (() => void) | undefined;
}

export interface CircuitLog {
  changed(change: NodeChange): void;
  /** Cancels the pending lines. */
  stop(): void;
}

/**
 * Creates the log.
 * @param name names the store in the log if it has a single node.
 */
export function createCircuitLog(
  logger: Logger,
  timers: Pick<Timers, "now" | "after">,
  name: string,
): CircuitLog {
  const nodes = new Map<string, FlapPeriod>();
  const write = (span: FlapPeriod) => {
    const { node, state, since, reason } = span.last;
    const { leftOut } = span;
    span.leftOut = 0;
    const fields = { node: node || name, state, leftOut: leftOut || undefined };
    if (state !== "closed")
      logger.warn({ ...fields, reason, since }, "circuit opened: onStoreFailure answers");
    else logger.info(fields, "circuit closed: the store decides again");
  };
  const spanOf = (change: NodeChange): FlapPeriod => {
    const nowMs = timers.now();
    let span = nodes.get(change.node);
    if (span === undefined) {
      if (nodes.size >= MAX_NODES) {
        const [oldest] = nodes.keys();
        nodes.get(oldest!)!.cancel?.();
        nodes.delete(oldest!);
      }
      span = { startedMs: nowMs, lines: 0, leftOut: 0, last: change, cancel: undefined };
      nodes.set(change.node, span);
    } else if (nowMs - span.startedMs >= SPAN_MS) {
      span.startedMs = nowMs;
      span.lines = 0;
    }
    return span;
  };
  return {
    changed(change) {
      const away = change.state !== "closed";
      if (away && change.before !== "closed") {
        // Probes change the state a few times per second until the node answers.
        logger.debug({ node: change.node || name, state: change.state }, "circuit probed");
        return;
      }
      const span = spanOf(change);
      span.last = change;
      if (span.lines < LINES_AT_ONCE) {
        span.lines += 1;
        write(span);
        return;
      }
      span.leftOut += 1;
      span.cancel ??= timers.after(span.startedMs + SPAN_MS - timers.now(), () => {
        span.cancel = undefined;
        span.startedMs = timers.now();
        span.lines = 1;
        write(span);
      });
    },
    stop() {
      for (const { cancel } of nodes.values()) cancel?.();
    },
  };
}
