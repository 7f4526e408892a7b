// The flags, markers and special values that the writer and the reader of a message share.

export const HEADER_FLAGS = { hasJoined: 1, declinesPush: 2, hasAllCounts: 4 } as const;

export const REGISTER_FLAGS = {
  hasAge: 8,
  hasIds: 16,
  hasWindows: 32,
  hasReset: 64,
  hasExtension: 128,
} as const;

/** The low bits of a register's flag byte hold its number of limits minus one. */
export const LIMITS_MASK = 7;

/** The byte before each delta, and after the last one. */
export const DELTA_MARKS = { end: 0, delta: 1, truncated: 2 } as const;

/** The byte before each state of a page, and after the last one. */
export const STATE_MARKS = { end: 0, state: 1 } as const;

/** The byte before the count of a state. */
export const COUNT_FORMS = { unused: 0, plain: 1, withMetadata: 2 } as const;

/** Ends the list of registers. It replaces the step to the next version, which is never 0. */
export const END_OF_REGISTERS = 0;

/** The offset of the first page. A request for it starts a new listing. */
export const FIRST_PAGE = 0;

/** Marks the last page. It replaces the offset of the next page, which is never 0. */
export const NO_NEXT_PAGE = 0;

export const INSTANCE_BYTES = 8;
