// The answer of `reserve` to a job that waits in schedule(). Its further fields tell the wait queue when to ask next.

import type { Reservation } from "../../limiter.ts";
import type { Step } from "./forecast.ts";
import type { Room } from "./room.ts";

export interface WaiterAnswer extends Reservation, Step {
  /** Only in a denial: the least pause before the waiter asks again. */
  readonly restMs?: number;
  /** Only if it is allowed: the room for further jobs, by request. */
  readonly room?: readonly Room[];
}
