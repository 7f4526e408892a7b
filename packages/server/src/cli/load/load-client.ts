// The connection of a load test to a service, whichever protocol it speaks.

import type { Readable, Writable } from "node:stream";
import type { CheckRequest } from "tidegate";
import type { Timers } from "../../base/timers.ts";

/** A client that sends checks. */
export interface LoadClient {
  /** Resolves to whether the request was allowed. If there is no decision, it rejects with an error that says why. */
  check(request: CheckRequest): Promise<boolean>;
  /** Closes the connections. Requests in flight reject. */
  close(): void;
}

/** How long an answer may take. */
const TIMEOUT_MS = 10_000;

/** Gives up a request that is not answered in time. */
export function limitTime(
  call: Readable | Writable,
  timers: Pick<Timers, "after" | "afterTurn">,
): void {
  const giveUp = () => call.destroy(new Error(`no answer within ${TIMEOUT_MS / 1_000} s`));
  // If this process was held up for that long, it first reads the answers that have arrived.
  const cancel = timers.after(TIMEOUT_MS, () => timers.afterTurn(giveUp));
  call.once("close", cancel);
}
