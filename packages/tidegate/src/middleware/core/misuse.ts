// Detects middlewares that are set up wrongly but seem to work. Each mistake is reported once, with its remedy. Nothing
// here changes a decision or stops a request.

import { getOrCreate, setNewest } from "../../platform/collections.ts";
import { guardOnWarning } from "../../runtime/hooks.ts";
import type { Warning } from "../../runtime/warnings.ts";

/** Codes of the warnings. Each has a row in docs/troubleshooting.md. */
export type MisuseCode =
  | "TIDEGATE_COUNTED_TWICE"
  | "TIDEGATE_CREATED_PER_REQUEST"
  | "TIDEGATE_REFUND_WHEN"
  | "TIDEGATE_UNKNOWN_PLAN"
  | "TIDEGATE_TRUST_PROXY_TRUE"
  | "TIDEGATE_FORWARDED_FOR_IGNORED"
  | "TIDEGATE_PROXY_DENIED"
  | "TIDEGATE_NOT_HTTP"
  | "TIDEGATE_GUARD_MISSING"
  | "TIDEGATE_ROUTE_BEFORE_PLUGIN"
  | "TIDEGATE_MAX_PAUSE"
  | "TIDEGATE_NO_PRICE"
  | "TIDEGATE_NO_USAGE"
  | "TIDEGATE_WRONG_USAGE"
  | "TIDEGATE_MAXIMUM_IGNORED"
  | "TIDEGATE_NOT_COUNTED";

export type Warn = (warning: Warning) => void;

const sentByReceiver = new WeakMap<Warn, Set<string>>();

/**
 * Sends a warning, unless `warn` has received it before.
 * @param subject separates warnings with the same code, for example by the name of a policy.
 */
export function reportOnce(warn: Warn, code: MisuseCode, message: string, subject = ""): void {
  const sent = getOrCreate(sentByReceiver, warn, () => new Set<string>());
  const id = `${code} ${subject}`;
  if (sent.has(id)) return;

  sent.add(id);
  guardOnWarning(warn)({ code, message });
}

export function reportCountedTwice(warn: Warn, policy: string): void {
  const message =
    `The policy "${policy}" counted one request twice under the same key, so callers get half of its limit. ` +
    "The middleware is mounted twice on the path of that request, for instance on the application and on a route: " +
    "remove one of them, or give each its own policy.";
  reportOnce(warn, "TIDEGATE_COUNTED_TWICE", message, policy);
}

const IDENTICAL_REQUESTS = 3;
const FINGERPRINTS_KEPT = 32;

/** Number of consecutive identical requests that each created a middleware, by the fingerprint of those requests. */
const creations = new Map<string, number>();
const countedRequests = new WeakSet<object>();

/**
 * Detects middlewares that are created per request. Call it when a middleware is created, and call the returned
 * function for each of its requests.
 *
 * If a middleware runs right after its creation, a request handler created it. That alone proves nothing: an
 * application may create one on first use, or one per tenant, and keep it. But it would not create another one for an
 * identical request. So three identical requests in a row, each with a new middleware, are the proof. A middleware that
 * first runs after an `await` is not detected. That is better than a false warning.
 */
export function watchCreation<Request extends object>(
  warn: Warn,
  fingerprintOf: ((request: Request) => string | undefined) | undefined,
): (request: Request) => void {
  // "suspect" if the first request arrives synchronously after the creation, and "sound" if it does not.
  let state: "new" | "suspect" | "sound" = "new";

  // A microtask instead of a timer, because Cloudflare Workers forbid timers while a module loads.
  void Promise.resolve().then(() => {
    if (state === "new") state = "sound";
  });

  return (request) => {
    if (state === "sound") return;
    const fingerprint = fingerprintOf?.(request);
    if (fingerprint === undefined) return;

    if (state === "new") {
      state = "suspect";
      countCreation(request, fingerprint, warn);
    } else {
      // The application has kept this middleware and uses it again, which ends the series.
      creations.delete(fingerprint);
    }
  };
}

function countCreation(request: object, fingerprint: string, warn: Warn): void {
  // Several new middlewares for one request count once.
  if (countedRequests.has(request)) return;
  countedRequests.add(request);

  const count = (creations.get(fingerprint) ?? 0) + 1;
  setNewest(creations, fingerprint, count, FINGERPRINTS_KEPT);
  if (count === IDENTICAL_REQUESTS) {
    reportOnce(warn, "TIDEGATE_CREATED_PER_REQUEST", CREATED_PER_REQUEST);
  }
}

const CREATED_PER_REQUEST =
  "The rate limit middleware is created for every request: each of several identical requests got a new one. If " +
  "createLimiter() or limitRequests() is called there, every request starts with the full limit, and none is ever " +
  "denied. Create the limiter and the middleware once, when the application starts.";
