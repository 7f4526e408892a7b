// The differences between JavaScript runtimes that matter to the client.

import {
  createSystemClock,
  microtaskScheduler,
  systemScheduler,
  systemTimer,
  type Timing,
} from "tidegate/internal";
import { IS_NODE } from "tidegate/internal/platform";

/**
 * Whether this is a process with sockets and one event loop. An edge runtime such as workerd is not: it cancels the
 * timers and fetches of a request when the response is sent, so no request may depend on those of another.
 */
export const IS_PROCESS = IS_NODE || "Bun" in globalThis || "Deno" in globalThis;

/** Returns the clock, timer and scheduler of this runtime. */
export function createTiming(): Timing {
  const scheduler = IS_PROCESS ? systemScheduler : microtaskScheduler;
  return { clock: createSystemClock(), timer: systemTimer, scheduler };
}
