// The constants that the writer and the reader of a gossip message share. message.ts explains the parts of a message,
// and docs/design/gossip-messages.md the encoding of their values.
//
//   magic, version, kind, flags │ rest of the header │ digest │ deltas, with registers │ page of states (optional)

/** The first bytes of each message: "TG". */
export const MAGIC: readonly number[] = [0x54, 0x47];

/** The version of the layout. Messages of any other version are rejected, so an added field must not raise it. */
export const MESSAGE_VERSION = 5;

/** A message has the index of its kind. */
export const KINDS = ["syn", "ack", "push"] as const;

export const HEADER_FLAGS = { hasJoined: 1, declinesPush: 2, hasAllCounts: 4 } as const;

/** The byte before each delta, and after the last one. "truncated" means that some nodes found no room. */
export const DELTA_MARKS = { end: 0, delta: 1, truncated: 2 } as const;

/** The high bits of a register's flag byte show which optional fields follow. */
export const REGISTER_FLAGS = {
  hasAge: 8,
  hasIds: 16,
  hasWindows: 32,
  hasReset: 64,
  hasExtension: 128,
} as const;

/** The low bits of that byte hold the register's number of limits minus one. */
export const LIMITS_MASK = 7;

/** Each register of a delta begins with the step from the previous version. That is never 0, so 0 ends the list. */
export const END_OF_REGISTERS = 0;

/** The byte before each state of a page, and after the last one. */
export const STATE_MARKS = { end: 0, state: 1 } as const;

/** The byte before the count of a state. */
export const COUNT_FORMS = { unused: 0, plain: 1, withMetadata: 2 } as const;

/** The offset of the first page. A request for it makes the peer list its keys anew. */
export const FIRST_PAGE = 0;

/** A page ends with the offset of the next one. That is never 0, so 0 marks the last page. */
export const NO_NEXT_PAGE = 0;

/** The size of an instance: the random id of one run of a node. */
export const INSTANCE_BYTES = 8;

/** The longest address and region, in UTF-16 code units. */
export const MAX_ADDRESS_LENGTH = 512;
export const MAX_REGION_LENGTH = 64;

/** The longest name of a policy: a name, a slash and a unit. */
export const MAX_POLICY_LENGTH = 64 + 1 + 64;

/** Larger ages are sent as this one. It is longer than any window, and means "never". */
export const MAX_AGE_MS = 4_000_000_000_000;

/** No node reaches this version: at 4,000 writes a second, that takes 2,000 years. */
export const MAX_VERSION = 2 ** 48;

/** Messages with higher versions are rejected. The margin lets a node jump past a forged MAX_VERSION, and go on. */
export const MAX_READ_VERSION = 2 ** 49;
