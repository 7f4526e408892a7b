// The options of the drop-in stores, which let another rate limiting library keep its counts in Tidegate.

import { optionError, validateOptions, validateWord } from "../options/options.ts";
import type { Store } from "../ports/handles.ts";
import type { Telemetry } from "../ports/telemetry.ts";

/** Options of all drop-in stores. */
export interface DropInOptions {
  /** Keeps the counts: `redisStore({ url })` of "tidegate/redis". Several drop-in stores can share one. */
  readonly store: Store;
  /** As in createLimiter(): a name of its own, so that a dev server opens only one connection. Default: none. */
  readonly singleton?: string | undefined;
  /**
   * The name of the counts. Give each store its own, which must be equal on all nodes. With a shared `store`, it is
   * required for express-rate-limit and @fastify/rate-limit, whose limiters have no names. Default "".
   */
  readonly prefix?: string;
  /** Timeout of a call to the store, "1ms" to "1s". Default "1s". */
  readonly timeout?: string | number;
  /**
   * If the store does not answer: "error" passes STORE_UNAVAILABLE to the library, "allow" ignores it, and "local"
   * counts the whole limit in the memory of each process. Default "error"; for better-auth, "local".
   */
  readonly onStoreFailure?: "error" | "allow" | "local";
  /** Maximum size of the counts in memory under "local", as in createLimiter(). Default: 128 MiB at most. */
  readonly maxBytes?: number | undefined;
  /** Hooks for your metrics and logs, such as `onWarning`, or the result of openTelemetry(). Default: none. */
  readonly telemetry?: Telemetry | undefined;
}

/** The options with their defaults. */
export type DropInSettings = DropInOptions &
  Required<Pick<DropInOptions, "prefix" | "timeout" | "onStoreFailure">>;

const OPTION_NAMES = [
  "store",
  "singleton",
  "prefix",
  "timeout",
  "onStoreFailure",
  "maxBytes",
  "telemetry",
];

/**
 * Validates the options, except those that are passed on to createLimiter(), which validates them.
 * @param library the name of the other library, for messages.
 * @throws TidegateError INVALID_OPTION
 */
export function readOptions(
  library: string,
  options: DropInOptions,
  defaultOnFailure: DropInSettings["onStoreFailure"] = "error",
): DropInSettings {
  validateOptions(`the store for ${library}`, options, OPTION_NAMES);
  const { store, prefix = "", timeout = "1s", onStoreFailure = defaultOnFailure } = options;

  if (store === undefined) throw optionError("store", "a store made by redisStore()", store);
  if (typeof prefix !== "string") throw optionError("prefix", "a string", prefix);
  validateWord("onStoreFailure", onStoreFailure, ["error", "allow", "local"]);

  return { ...options, prefix, timeout, onStoreFailure };
}

/**
 * Validates a number that the other library passes from its own options. A string of digits is accepted, because those
 * libraries work with values from environment variables too.
 * @throws TidegateError INVALID_OPTION
 */
export function readLibraryNumber(field: string, value: unknown, remedy?: string): number {
  const number = typeof value === "string" && value !== "" ? Number(value) : value;
  if (typeof number === "number" && number >= 0) return number;
  throw optionError(field, "a number, at least 0", value, remedy);
}
