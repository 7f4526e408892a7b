// The entry point "tidegate/cloudflare": one limit for all isolates of a Worker, in Durable Objects.

import { shareStore } from "./coordination/share-store.ts";
import { optionError, positiveInteger, validateOptions } from "./options/options.ts";
import { invalid } from "./options/problem.ts";
import { type Store, wrapStore } from "./ports/handles.ts";
import type { SharedStoreOptions } from "./ports/shared-store.ts";
import type { StoreContext } from "./ports/store.ts";
import { microtaskScheduler } from "./runtime/system.ts";
import { type ObjectStorage, TidegateCounts } from "./stores/cloudflare/counts-object.ts";
import { DurableObjectStore } from "./stores/cloudflare/durable-objects.ts";

export { type ObjectStorage, TidegateCounts };

/** The part of a Durable Object namespace that the store uses. */
export interface ObjectBinding {
  /** Returns a stub of the object with this name. */
  getByName(name: string): {
    /** Sends it a request. */
    fetch(url: string, init: RequestInit): Promise<Response>;
  };
}

/** Options of the store in Durable Objects. */
export interface DurableObjectStoreOptions extends SharedStoreOptions {
  /** The binding of the class TidegateCounts, such as `env.COUNTS`. */
  readonly binding: ObjectBinding;
  /** `waitUntil` of "cloudflare:workers". It lets calls finish after the response. */
  readonly waitUntil: (work: Promise<unknown>) => void;
  /**
   * Number of objects over which the keys are spread, 1 to 10,000; default 16. An object answers about 1,000 calls a
   * second. If you change the number, most counts start again at 0.
   */
  readonly objects?: number | undefined;
}

const OPTION_NAMES = ["binding", "waitUntil", "objects", "cacheDenials"];
const DEFAULT_OBJECTS = 16;
const MAX_OBJECTS = 10_000;

/** The default timeout is long, because the object may be on another continent. */
const TIMEOUT_MS = 500;

const MESSAGES = {
  back: "The Durable Objects are available again: limits are enforced.",
  unavailable: (object: string, reason: string | undefined) =>
    `Limits are not enforced as configured: the Durable Object ${object} is unavailable (${reason}). Meanwhile, ` +
    "its keys follow each policy's onStoreFailure setting; by default, each isolate counts alone. Check the logs " +
    "of the object, and that the wrangler file lists TidegateCounts in new_sqlite_classes.",
};

/**
 * Creates a store in Durable Objects. Limiters with the same class, number of objects and policies share counts. Its
 * policies have the defaults `timeout: "500ms"` and `onStoreFailure: "local"`.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const store = durableObjectStore({ binding: env.COUNTS, waitUntil });
 * const limiter = createLimiter({ store, policies });
 * @experimental
 */
export function durableObjectStore(options: DurableObjectStoreOptions): Store {
  validateOptions("durableObjectStore", options, OPTION_NAMES);
  const { binding, waitUntil, objects = DEFAULT_OBJECTS, cacheDenials } = options;
  if (typeof binding?.getByName !== "function") {
    const remedy = "add the class TidegateCounts to durable_objects.bindings in the wrangler file";
    throw invalid({ path: ["binding"], expected: "a Durable Object namespace", remedy });
  }
  if (typeof waitUntil !== "function") {
    throw optionError("waitUntil", 'the waitUntil function from "cloudflare:workers"', waitUntil);
  }
  positiveInteger("objects", objects, MAX_OBJECTS);

  const remote = new DurableObjectStore(objects, (object, body) => {
    const response = post(binding, object, body);
    // Without this, Cloudflare would cancel a call that is still in flight when the Worker has responded.
    waitUntil(response.catch(() => undefined));
    return response;
  });
  const shared = shareStore(remote, {
    defaultTimeoutMs: TIMEOUT_MS,
    messages: MESSAGES,
    cacheDenials,
  });

  // A microtask still runs within the same request, so no request has to wait for the work of another.
  const open = (context: StoreContext) =>
    shared.open({ ...context, scheduler: microtaskScheduler });
  return wrapStore({ ...shared, open }, options, binding);
}

/** Sends a body to the object with this name, and returns the body of its response. */
async function post(binding: ObjectBinding, name: string, body: string): Promise<string> {
  // A stub ignores the URL, but requires one.
  const stub = binding.getByName(name);
  const response = await stub.fetch("http://tidegate/", { method: "POST", body });
  const text = await response.text();

  if (!response.ok) {
    throw new Error(
      `its status is ${response.status}; the binding must be for the class TidegateCounts`,
    );
  }
  return text;
}
