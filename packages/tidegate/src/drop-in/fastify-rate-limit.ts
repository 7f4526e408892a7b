// A store for @fastify/rate-limit. That plugin compares the count with `max` and `ban`, so denied hits are counted too.

import { optionError } from "../options/options.ts";
import { Counter, type DropInOptions, hostNumber } from "./counter.ts";

type CountFunction = (
  key: string,
  callback: (error: Error | null, count?: { current: number; ttl: number }) => void,
  timeWindow?: number,
) => void;

interface Counts {
  readonly incr: CountFunction;
  readonly read: CountFunction;
  readonly decr: CountFunction;
  child(settings: object): Counts;
}

/** The class that @fastify/rate-limit takes as its `store`. */
export interface FastifyRateLimitStore {
  new (settings: object): Counts;
  /**
   * Closes the connection, unless another limiter uses it.
   * @example
   * const store = fastifyRateLimitStore({ store: redisStore({ url }), prefix: "api" });
   * app.addHook("onClose", () => store.close());
   */
  close(): Promise<void>;
}

/** The plugin's options, merged with those of a route. */
interface PluginSettings {
  readonly max?: unknown;
  readonly timeWindow?: unknown;
  readonly groupId?: string;
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string };
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
}

/**
 * Creates the option `store` of @fastify/rate-limit. GET and HEAD of a route share a count, and so do the routes of a
 * `groupId`. `continueExceeding` and `exponentialBackoff` are rejected at start.
 * @throws TidegateError INVALID_OPTION
 * @example
 * const store = fastifyRateLimitStore({ store: redisStore({ url }), prefix: "api" });
 * await app.register(fastifyRateLimit, { max: 100, timeWindow: 60_000, store });
 */
export function fastifyRateLimitStore(options: DropInOptions): FastifyRateLimitStore {
  const counter = new Counter("fastify-rate-limit", options, { isUnnamed: true });
  return class TidegateStore implements Counts {
    static close = () => counter.close();
    readonly #scope: string;
    /** Undefined if a function chooses it. Only then is the argument read: before version 10, that is `max`. */
    readonly #windowMs: number | undefined;
    readonly incr = this.#createCountFunction("check");
    readonly read = this.#createCountFunction("peek");
    readonly decr = this.#createCountFunction("refund");

    constructor(settings: PluginSettings) {
      for (const field of ["continueExceeding", "exponentialBackoff"] as const) {
        const remedy = 'to prolong a denial, use blockFor with "tidegate/fastify"';
        if (settings[field]) throw optionError(field, "left out with this store", true, remedy);
      }
      const { timeWindow, routeInfo, groupId } = settings;
      if (typeof timeWindow !== "function") this.#windowMs = hostNumber("timeWindow", timeWindow);
      counter.open();
      this.#scope = buildScope(settings);
      if (routeInfo === undefined) counter.claim();
      else if (routeInfo.url === undefined && !groupId)
        counter.claim(this.#scope, "Give each call of rateLimit() or createRateLimit() a groupId.");
    }

    child(settings: PluginSettings): Counts {
      return new TidegateStore(settings);
    }

    #createCountFunction(method: "check" | "peek" | "refund"): CountFunction {
      const count = async (key: string, chosenMs: unknown) => {
        const windowMs = this.#windowMs ?? hostNumber("timeWindow", chosenMs);
        const { hits, resetAfterMs } = await counter.call(method, [this.#scope, key], { windowMs });
        return { current: hits, ttl: resetAfterMs };
      };
      return (key, callback, chosenMs) => {
        count(key, chosenMs).then((result) => callback(null, result), callback);
      };
    }
  };
}

/** Names the counts of a route, a group or the whole plugin, alike on all nodes. */
function buildScope({ routeInfo, groupId, max, timeWindow }: PluginSettings): string {
  const [limit, window] = [max, timeWindow].map((value) =>
    typeof value === "number" ? value : "",
  );
  if (groupId) return `group ${window} ${groupId}`;
  if (routeInfo === undefined) return "global";
  // A limiter from rateLimit() has no name, so only its numbers can separate it from the others.
  if (routeInfo.url === undefined) return `custom ${limit}/${window}`;
  const methods = [routeInfo.method].flat();
  return `${methods.includes("GET") || methods.includes("HEAD") ? "GET" : methods} ${routeInfo.url}`;
}
