// Warns if an application creates its middleware inside a request handler. With a new limiter each time, every request
// would start with the full limit.
//
// If a middleware runs synchronously after its creation, a handler has created it. That alone proves nothing: an
// application may create one on first use, or one per tenant, and keep it. But it would not create another one for an
// identical request. So the proof is a streak of identical requests, each with a new middleware. A middleware that
// first runs after an `await` is not detected, which is better than a false warning.

import { setNewest } from "../../platform/collections.ts";
import { reportOnce, type Warn } from "../../runtime/misuse.ts";

const STREAK_FOR_WARNING = 3;
const MAX_STREAKS = 32;

const CREATED_PER_REQUEST =
  "The rate limit middleware is created for every request: each of several identical requests got a new one. If " +
  "createLimiter() or limitRequests() is called there, every request starts with the full limit, and none is ever " +
  "denied. Create the limiter and the middleware once, when the application starts.";

// A streak spans several middlewares, so this state belongs to the module.
const streakByFingerprint = new Map<string, number>();
const requestsInStreaks = new WeakSet<object>();

/**
 * Call it when a middleware is created, and call the returned function for each of its requests.
 * @param fingerprintOf returns a string that is equal for identical requests. Without one, a request is ignored.
 */
export function watchCreation<Request extends object>(
  warn: Warn,
  fingerprintOf: ((request: Request) => string | undefined) | undefined,
): (request: Request) => void {
  // Whichever comes first settles it: a request, or the end of the synchronous code that has created the middleware.
  let created: "just-now" | "for-a-request" | "in-advance" = "just-now";

  // A microtask instead of a timer, because Cloudflare Workers forbid timers while a module loads.
  void Promise.resolve().then(() => {
    if (created === "just-now") created = "in-advance";
  });

  return (request) => {
    if (created === "in-advance") return;
    const fingerprint = fingerprintOf?.(request);
    if (fingerprint === undefined) return;

    if (created === "just-now") {
      created = "for-a-request";
      extendStreak(request, fingerprint, warn);
    } else {
      // The application has kept this middleware and uses it again, which ends the streak.
      streakByFingerprint.delete(fingerprint);
    }
  };
}

function extendStreak(request: object, fingerprint: string, warn: Warn): void {
  // Several new middlewares for one request count once.
  if (requestsInStreaks.has(request)) return;
  requestsInStreaks.add(request);

  const streak = (streakByFingerprint.get(fingerprint) ?? 0) + 1;
  setNewest(streakByFingerprint, fingerprint, streak, MAX_STREAKS);
  if (streak === STREAK_FOR_WARNING) {
    reportOnce(warn, "TIDEGATE_CREATED_PER_REQUEST", CREATED_PER_REQUEST);
  }
}
