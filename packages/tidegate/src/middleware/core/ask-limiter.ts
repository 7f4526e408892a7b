// Decides a request with the calls that its policies need: `check`, `checkEvery`, `schedule` for a queue, or
// `withPermit` for a concurrency limit. It is independent of the framework, and leaves the response to its caller.

import { hasTrait } from "../../algorithms/algorithms.ts";
import { combineDecisions, type Decision, withDegraded } from "../../decision.ts";
import type { CheckRequest, Held, Limiter, PolicyDescription } from "../../limiter.ts";
import { memoize } from "../../policy/memoize.ts";
import type { NamedRequest } from "../../policy/request.ts";
import { createSystemId } from "../../runtime/system.ts";
import type { Exchange } from "./exchange.ts";

/** A request to the limiter for one policy. */
export interface Question {
  readonly request: NamedRequest;
  /** The limits of the key. */
  readonly description: PolicyDescription;
  readonly call: (typeof CALLS)[number];
}

/** In the order of asking: only a check can be given back completely. */
const CALLS = ["peek", "check", "schedule", "withPermit"] as const;

// Descriptions are frozen, and V8 searches frozen arrays slowly.
const callFor = memoize(
  ({ name, limits }: PolicyDescription, limiter: Limiter): Question["call"] => {
    // A policy with permits needs them even if an override gives the key no limits.
    if (hasTrait(limiter.describe(name).limits, "holdsPermits")) return "withPermit";
    return hasTrait(limits, "delays") ? "schedule" : "check";
  },
);

/** Finds the limits of a key, and the call that they need. A cost of 0 neither waits nor holds a permit. */
export function createQuestion(
  limiter: Limiter,
  name: string,
  key: string,
  cost: number,
): Question {
  const description = limiter.describe(name, key);
  // The default policy, if there is none of the requested name.
  const policy = description.name;
  let call = callFor(description, limiter);
  if (cost === 0) call = call === "withPermit" ? "peek" : "check";
  return { request: { policy, key, cost }, description, call };
}

/** Decides all questions in one call. Returns undefined, and takes nothing, if they need `askInTurn`. */
export function askAtOnce(
  limiter: Limiter,
  questions: readonly Question[],
): Promise<Decision> | undefined {
  if (questions.length === 1) {
    const { call, request } = questions[0]!;
    return call === "check" ? limiter.check(request) : undefined;
  }
  // checkEvery() could return the numbers of a shadow policy, which clients must not see.
  const arePlain = questions.every(
    ({ call, description }) => call === "check" && !description.shadow,
  );
  return arePlain ? limiter.checkEvery(questions.map(({ request }) => request)) : undefined;
}

/**
 * Decides one question after the other, and gives the earlier charges back if a later one is denied. An admitted
 * request resolves when it may proceed: after its delay, and with its permits.
 * @param onCharged receives the charges of an admitted request, for a refund.
 * @returns undefined if the client has disconnected while it waited.
 */
export async function askInTurn(
  limiter: Limiter,
  questions: readonly Question[],
  exchange: Exchange,
  onCharged?: (charges: readonly Held[]) => void,
): Promise<Decision | undefined> {
  const ordered = questions.toSorted((a, b) => CALLS.indexOf(a.call) - CALLS.indexOf(b.call));
  const decisions: Decision[] = [];
  const charges: Held[] = [];
  try {
    for (const [index, { call, request, description }] of ordered.entries()) {
      const mayReturn = onCharged !== undefined || index < ordered.length - 1;
      const takes = call !== "withPermit" && request.cost > 0 && description.limits.length > 0;
      // With an id, exactly this charge is given back, and only once.
      const charge = mayReturn && takes ? { ...request, id: createSystemId() } : undefined;
      const decision = await ask(limiter, call, charge ?? request, exchange);
      if (!decision?.allowed) return decision && withDegraded(decision, decisions);
      decisions.push(decision);
      if (charge === undefined || decision.shadow) continue;
      // A client of the service receives the override of an unlimited key only with the decision.
      if (limiter.describe(charge.policy, charge.key).limits.length > 0) charges.push(charge);
    }
  } finally {
    if (decisions.length < ordered.length)
      await Promise.allSettled(charges.map((charge) => limiter.settle(charge, 0)));
  }
  if (charges.length > 0) onCharged?.(charges);
  const enforced = decisions.filter((_, index) => !ordered[index]!.description.shadow);
  const shadow = decisions.some((decision) => decision.shadow);
  const whole = combineDecisions(enforced.length > 0 ? enforced : decisions);
  return { ...withDegraded(whole, decisions), shadow };
}

function ask(limiter: Limiter, call: Question["call"], request: CheckRequest, exchange: Exchange) {
  if (call === "schedule") return waitInQueue(limiter, request, exchange);
  return call === "withPermit" ? holdPermit(limiter, request, exchange) : limiter[call](request);
}

/** Waits for the request's turn, or until the client disconnects. */
async function waitInQueue(
  limiter: Limiter,
  request: CheckRequest,
  exchange: Exchange,
): Promise<Decision | undefined> {
  const gone = new AbortController();
  const forget = exchange.onceOver(() => {
    if (exchange.abandoned()) gone.abort();
  });
  try {
    return await limiter.schedule(request, { signal: gone.signal });
  } catch (error) {
    if (gone.signal.aborted && error === gone.signal.reason) return undefined;
    throw error;
  } finally {
    forget();
  }
}

/**
 * Holds a permit until the exchange is over. Resolves when the permit is acquired. A client that disconnects meanwhile
 * does not abort the call, because nobody would release the permit then.
 */
function holdPermit(
  limiter: Limiter,
  request: CheckRequest,
  exchange: Exchange,
): Promise<Decision | undefined> {
  if (exchange.abandoned()) return Promise.resolve(undefined);
  return new Promise((resolve, reject) => {
    const held = limiter.withPermit(request, (permit) => {
      resolve(exchange.abandoned() ? undefined : permit);
      return new Promise<void>((over) => {
        exchange.onceOver(over);
      });
    });
    // After a denial, the callback above has not run.
    held.then(({ permit }) => resolve(permit), reject);
  });
}
