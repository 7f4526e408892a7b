// Chooses the turns of the first example's contenders.

import type { Effort } from "../benchmark.ts";
import { TRACE_MINUTE_MS, TRACE_ROUND_MS } from "./loads.ts";
import { WINDOW_MS } from "./settings.ts";

/** The options of `measureInTurn`, and the length of a contender's turn. */
export interface RoundPlan {
  readonly sliceMs: number;
  readonly warmUpRounds: number;
  readonly rounds: number;
  readonly starts: number;
  readonly roundMs?: number;
}

/** A little shorter than a span, which is a twentieth of the window. */
const ROUND_MS = 0.8 * (WINDOW_MS / 20);

/** For keys that must stay busy. The warm-up lasts a whole window, in which V8 also compiles the code. */
export function planRounds(contenders: number, { rounds, quick }: Effort): RoundPlan {
  return {
    sliceMs: Math.round(ROUND_MS / contenders),
    warmUpRounds: quick ? 3 : Math.ceil(WINDOW_MS / ROUND_MS),
    rounds: quick ? rounds : 11,
    starts: countStarts(quick),
  };
}

/** For the trace of real visitors. A turn is one batch, and the rounds keep the pace of the trace. */
export function planTraceRounds({ quick }: Effort): RoundPlan {
  const windows = quick ? 0.6 : 2;
  const rounds = Math.round((windows * TRACE_MINUTE_MS) / TRACE_ROUND_MS);
  const starts = countStarts(quick);
  return { sliceMs: 0, roundMs: TRACE_ROUND_MS, warmUpRounds: rounds, rounds, starts };
}

/** For servers under `hybrid`. The warm-up outlasts the first two seconds, in which a node gives no credit. */
export function planHybridRounds({ rounds, quick }: Effort): RoundPlan {
  return { sliceMs: 200, warmUpRounds: quick ? 8 : 24, rounds, starts: countStarts(quick) };
}

/** Two processes of the same code differ by up to a tenth. */
function countStarts(quick: boolean): number {
  return quick ? 1 : 2;
}
