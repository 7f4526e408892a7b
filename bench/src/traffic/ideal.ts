// The ideal limiter: one token bucket per key that sees the requests of all nodes in order of time. The contenders are
// compared with it.

/** Keys, each with its own token bucket. */
export interface Buckets {
  readonly keys: number;
  readonly capacity: number;
  readonly refillPerSecond: number;
}

/** Requests of one node, in order of time. */
export interface Asked {
  /** Microseconds after an instant that all nodes share. */
  readonly askedUs: Uint32Array;
  /** Indexes of the keys. */
  readonly keys: Uint32Array;
}

/** Tolerance for rounding errors in a sum that should be a whole unit. */
const ROUNDING = 1e-9;

/** Returns the units of each key that the ideal limiter allows. */
export function allowedByIdeal(
  { keys, capacity, refillPerSecond }: Buckets,
  nodes: readonly Asked[],
): Uint32Array {
  const allowed = new Uint32Array(keys);
  const tokens = new Float64Array(keys).fill(capacity);
  const sinceUs = new Float64Array(keys);
  const next = nodes.map(() => 0);
  for (let node = earliest(nodes, next); node !== undefined; node = earliest(nodes, next)) {
    const index = next[node]!;
    next[node] = index + 1;
    const key = nodes[node]!.keys[index]!;
    const atUs = nodes[node]!.askedUs[index]!;
    const refilled = ((atUs - sinceUs[key]!) * refillPerSecond) / 1e6;
    sinceUs[key] = atUs;
    tokens[key] = Math.min(capacity, tokens[key]! + refilled);
    if (tokens[key]! < 1 - ROUNDING) continue;
    tokens[key]! -= 1;
    allowed[key]! += 1;
  }
  return allowed;
}

/** Returns the node with the earliest remaining request; undefined if there is none. */
function earliest(nodes: readonly Asked[], next: readonly number[]): number | undefined {
  let found: number | undefined;
  let foundUs = Infinity;
  for (let node = 0; node < nodes.length; node += 1) {
    const atUs = nodes[node]!.askedUs[next[node]!];
    if (atUs === undefined || atUs >= foundUs) continue;
    found = node;
    foundUs = atUs;
  }
  return found;
}
