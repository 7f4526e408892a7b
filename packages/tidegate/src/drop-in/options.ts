// The options of the drop-in stores, which let another rate limiting library keep its counts in Tidegate.

import { optionError, validateOptions, validateWord } from "../options/options.ts";
import type { Store } from "../ports/handles.ts";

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
}

/** The options with their defaults. */
export interface DropInSettings extends Required<Omit<DropInOptions, "singleton">> {
  readonly singleton: string | undefined;
}

const OPTION_NAMES = ["store", "singleton", "prefix", "timeout", "onStoreFailure"];

/**
 * Validates the options, except `singleton` and `timeout`, which createLimiter() validates.
 * @param library the name of the other library, for messages.
 * @throws TidegateError INVALID_OPTION
 */
export function readOptions(
  library: string,
  options: DropInOptions,
  defaultOnFailure: DropInSettings["onStoreFailure"] = "error",
): DropInSettings {
  validateOptions(`the store for ${library}`, options, OPTION_NAMES);
  const {
    store,
    singleton,
    prefix = "",
    timeout = "1s",
    onStoreFailure = defaultOnFailure,
  } = options;

  if (store === undefined) throw optionError("store", "a store made by redisStore()", store);
  if (typeof prefix !== "string") throw optionError("prefix", "a string", prefix);
  validateWord("onStoreFailure", onStoreFailure, ["error", "allow", "local"]);

  return { store, singleton, prefix, timeout, onStoreFailure };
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
