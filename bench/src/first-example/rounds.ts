// Chooses the turns of contenders whose keys must stay busy throughout a window.

import type { Effort } from "../benchmark.ts";
import { WINDOW_MS } from "./settings.ts";

/** A little shorter than a span, which is a twentieth of the window. */
const ROUND_MS = 0.8 * (WINDOW_MS / 20);

/** Returns the options of `measureInTurn`. The warm-up lasts a whole window, in which V8 also compiles the code. */
export function planRounds(contenders: number, { rounds, quick }: Effort) {
  return {
    sliceMs: Math.round(ROUND_MS / contenders),
    warmUpRounds: quick ? 3 : Math.ceil(WINDOW_MS / ROUND_MS),
    rounds: quick ? rounds : 11,
    // Two processes of the same code differ by up to a tenth.
    starts: quick ? 1 : 2,
  };
}
