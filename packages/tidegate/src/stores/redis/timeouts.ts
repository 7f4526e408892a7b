// The time limits of the Redis store itself. A policy's own timeout may end a caller's wait earlier.

/** Time limit of one call, from request to reply, in milliseconds. */
export const CALL_TIMEOUT_MS = 1_000;

/**
 * The longest time that calls wait for a connection. It spans several calls, because the first connection to a distant
 * server takes about ten round trips, and because a process that was frozen may need one attempt only to find out that
 * its old connection is dead.
 */
export const CONNECTING_MS = 3 * CALL_TIMEOUT_MS;
