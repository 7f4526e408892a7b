// The log through which nodes exchange their claims. It only puts messages in one order, and never reads them.

/** Messages stay in the log for this long: longer than a claim lasts, so that a new node finds all claims. */
export const RETENTION_MS = 15_000;
/** The most entries of a page. If a page is full, more may follow. */
export const PAGE_ENTRIES = 64;
const MAX_CHARACTERS = 2 ** 25;

/** Entries of the log, oldest first. Positions rise, and are above 0. */
export type ClaimPage = readonly (readonly [position: number, ageMs: number, text: string])[];

/**
 * Appends `text` unless it is empty, and returns the entries after the position `after`, in one atomic step. If that
 * position is beyond the end, the log has been replaced, and the page begins with its first entry.
 */
export type ClaimLog = (text: string, after: number) => Promise<ClaimPage>;

/** Creates a log in memory. `now` returns a monotonic time in milliseconds. */
export function memoryClaimLog(now: () => number): ClaimLog {
  const entries = new Map<number, { readonly atMs: number; readonly text: string }>();
  let first = 1;
  let last = 0;
  let characters = 0;
  return async (text, after) => {
    const nowMs = now();
    const from = after > last ? 1 : after + 1;

    // Drop old entries, and more if the log is too large.
    for (; first <= last; first += 1) {
      const oldest = entries.get(first)!;
      if (nowMs - oldest.atMs < RETENTION_MS && characters < MAX_CHARACTERS) break;
      characters -= oldest.text.length;
      entries.delete(first);
    }

    if (text !== "") {
      last += 1;
      characters += text.length;
      entries.set(last, { atMs: nowMs, text });
    }

    const start = Math.max(first, from);
    return Array.from({ length: Math.min(PAGE_ENTRIES, last + 1 - start) }, (_, index) => {
      const entry = entries.get(start + index)!;
      return [start + index, Math.floor(nowMs - entry.atMs), entry.text];
    });
  };
}
