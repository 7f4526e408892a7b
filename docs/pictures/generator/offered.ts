// The requests in every picture of an algorithm: a pause, a burst, more than the rate for a while, a pause. All limits
// in the pictures are 10 units in 4 seconds, so only the algorithm differs.

/** Period that the pictures show. */
export const SHOWN_MS = 12_000;

/** The limit of all pictures, in units. */
export const LIMIT = 10;

/** The period of the limit: the length of a window, the refill time of a bucket, or a ttl. */
export const WINDOW_MS = 4_000;

/** The rate of the buckets. */
export const RATE = `${LIMIT}/${WINDOW_MS / 1_000}s`;

const BURST = 15;
const BURST_AT_MS = 3_000;
const BURST_GAP_MS = 10;

const STEADY_FROM_MS = 4_000;
const STEADY_UNTIL_MS = 10_000;
const STEADY_GAP_MS = 200;

/** Returns the times of the requests in milliseconds, ascending. */
export function offeredAtMs(): number[] {
  const burst = Array.from({ length: BURST }, (_, index) => BURST_AT_MS + index * BURST_GAP_MS);
  const steady: number[] = [];
  for (let at = STEADY_FROM_MS; at < STEADY_UNTIL_MS; at += STEADY_GAP_MS) steady.push(at);
  return [...burst, ...steady];
}

/** Describes the requests, for captions. */
export const OFFERED =
  `${BURST} requests within ${(BURST * BURST_GAP_MS) / 1_000} s after ${BURST_AT_MS / 1_000} s, ` +
  `then ${1_000 / STEADY_GAP_MS} a second from ${STEADY_FROM_MS / 1_000} s to ${STEADY_UNTIL_MS / 1_000} s`;
