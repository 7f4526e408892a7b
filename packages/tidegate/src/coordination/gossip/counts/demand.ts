// Demand in messages: units per second in one byte, on a logarithmic scale from 0.001 to 6 billion, exact to 6 %.

const STEPS = 6;
const LEAST = 1_000;
/** Demand is 0 after this many horizons without a request. */
export const IDLE_HORIZONS = 2;
/** Time until the next update is due, in horizons: one round and a third. A horizon has at least four rounds. */
const UNTIL_NEXT = 1 / 3;

/** Encodes a demand in units per second. The code 0 is no demand. */
export function encodeDemand(unitsPerSecond: number): number {
  if (unitsPerSecond <= 0) return 0;
  const code = Math.round(STEPS * Math.log2(1 + unitsPerSecond * LEAST));
  return Math.min(Math.max(code, 1), 255);
}

const DEMANDS = Float64Array.from({ length: 256 }, (_, code) => (2 ** (code / STEPS) - 1) / LEAST);

/** The largest demand that has a code. Nodes with more have equal shares. */
export const MAX_DEMAND = DEMANDS[255]!;

/**
 * Returns the demand of a code, in units per second. A node sends no update when requests stop, so its demand decays
 * here in the same way as there.
 * @param horizons time since the code was written, in horizons. The decay begins when the next update is overdue.
 */
export function decodeDemand(code: number, horizons = 0): number {
  const fading = horizons - UNTIL_NEXT;
  if (fading > IDLE_HORIZONS) return 0;
  const faded = fading > 0 ? Math.round(fading * STEPS * Math.LOG2E) : 0;
  return faded < code ? DEMANDS[code - faded]! : 0;
}
