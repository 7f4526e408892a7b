// Delays admitted requests until their turn: first come, first served for each policy and key, in whatever order timers
// fire. Only waiting requests use memory, and the leaky bucket's queue bounds their number.

import type { Decision } from "../decision.ts";
import type { Limiter } from "../limiter.ts";
import type { Timer } from "../ports/timer.ts";
import { abortable, type CallContext, reported, validateCheck } from "./call-context.ts";
import { decideWhole } from "./checks.ts";

export function createSchedule(context: CallContext): Pick<Limiter, "schedule"> {
  const turns = new Turns(context.timer);
  return {
    async schedule(request, options) {
      const decision = await abortable(options?.signal, async () => {
        const entry = validateCheck(context, request);
        return reported(context, await decideWhole(context, entry, request, true), request.cost);
      });
      return turns.wait(decision, options?.signal);
    },
  };
}

interface Turn {
  ready: boolean;
  readonly go: () => void;
}

/** The requests of this process that wait for their turn. */
export class Turns {
  readonly #timer: Timer;
  readonly #queues = new Map<string, Turn[]>();

  constructor(timer: Timer) {
    this.#timer = timer;
  }

  /** Number of requests that wait. */
  get size(): number {
    let size = 0;
    for (const queue of this.#queues.values()) size += queue.length;
    return size;
  }

  /**
   * Resolves with the decision after its delay, and after all earlier requests for the same policy and key.
   * @throws the signal's reason, if it aborts first.
   */
  wait(decision: Decision, signal: AbortSignal | undefined): Promise<Decision> {
    const name = `${decision.policy}:${decision.key}`;
    const queue = this.#queues.get(name) ?? [];
    if (!decision.allowed || (decision.delayMs === 0 && queue.length === 0)) {
      return Promise.resolve(decision);
    }
    if (signal?.aborted) return Promise.reject(signal.reason);
    this.#queues.set(name, queue);
    return new Promise((resolve, reject) => {
      const leave = () => {
        cancel();
        signal?.removeEventListener("abort", abort);
        queue.splice(queue.indexOf(turn), 1);
        if (queue.length === 0) this.#queues.delete(name);
      };
      const abort = () => {
        leave();
        reject(signal!.reason);
        letGo(queue);
      };
      const turn: Turn = {
        ready: false,
        go() {
          leave();
          resolve(decision);
        },
      };
      queue.push(turn);
      const cancel = this.#timer.after(decision.delayMs, () => {
        turn.ready = true;
        letGo(queue);
      });
      signal?.addEventListener("abort", abort, { once: true });
    });
  }
}

/** Releases the requests at the front whose delay has passed. */
function letGo(queue: readonly Turn[]): void {
  while (queue[0]?.ready === true) queue[0].go();
}
