// The times for which the steps of a random history ask a store to keep things, in microseconds. edges.ts aims at
// their ends.

export const BORROW_RECEIPT_US = 4_000_000;
export const LIST_RECEIPT_US = 60_000_000;
export const RESERVATION_US = 10_000_000;
/** The `idTtl` of every drawn policy. */
export const ID_TTL_US = 5_000_000;
/** By the `id` of the step that blocks a key. */
export const BLOCKS_US = [1_000, 10_000, 100_000, 1_000_000];
