// The backend of the adaptive benchmark. It is slow, so that ten times its capacity is little work for the machine.

export const WORKERS = 10;
export const MEAN_MS = 100;
/** Requests per second. */
export const CAPACITY = (1_000 * WORKERS) / MEAN_MS;
