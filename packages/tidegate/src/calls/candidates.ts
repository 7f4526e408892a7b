// Repeats each call for the candidate of its policy: limits that are counted, but not enforced. Callers never wait
// for a candidate, and its errors never reach them.

import type { Decision } from "../decision.ts";
import type { CheckOptions, CheckRequest, Limiter } from "../limiter.ts";
import { CANDIDATE } from "../policy/policy.ts";
import type { CallContext } from "./call-context.ts";
import type { PolicyEntries } from "./policy-entries.ts";

/** The methods of a limiter that take or return units. */
export type Calls = Omit<
  Limiter,
  "describe" | "explain" | "setPolicy" | "deletePolicy" | "ping" | "close"
>;

const ignore = () => undefined;
const NOW = Promise.resolve();

/**
 * Creates the calls of a limiter.
 * @param candidate returns the same calls for the candidates of the policies.
 */
export function withCandidates(
  createCalls: (context: CallContext) => Calls,
  context: CallContext,
  candidate: () => Calls,
): Calls {
  const { entries } = context;
  const checked = (request: CheckRequest, answer: Promise<unknown>, options?: CheckOptions) => {
    const chargeDenied = options?.chargeDenied === true;
    after(answer, () => repeat(request, () => candidate().check(request, { chargeDenied })));
  };
  const enforced = createCalls({ ...context, checked });
  const { repeat, after, both } = createRepeater(enforced, candidate, entries);
  return {
    check: enforced.check,
    checkNow(request) {
      const decision = enforced.checkNow(request);
      if (entries.hasCandidates && decision !== undefined) repeat(request, candidate().check);
      return decision;
    },
    checkAll: (requests, options) =>
      after(enforced.checkAll(requests, options), () => {
        for (const request of requests) repeat(request, candidate().check);
      }),
    checkEvery: (requests, options) =>
      after(enforced.checkEvery(requests, options), ({ allowed, policy }) => {
        // If another policy denies, the candidate would not have been charged either.
        const tried = requests.filter((one) => {
          const isCharged = allowed || entries.find(one.policy).policy.name === policy;
          return isCharged && entries.hasCandidate(one);
        });
        const { each: _, ...shared } = options ?? {};
        if (tried.length > 0) candidate().checkEvery(tried, shared).catch(ignore);
      }),
    peek: enforced.peek,
    schedule(request, options) {
      // Not after the answer, which waits for its turn.
      checked(request, NOW);
      return enforced.schedule(request, options);
    },
    reserve: (request, options) =>
      after(enforced.reserve(request, options), ({ id }) => {
        repeat({ ...request, id }, candidate().reserve);
      }),
    ...{ settle: both("settle"), refund: both("refund") },
    reset: (request) =>
      after(enforced.reset(request), () => {
        // Also during an override: the candidate still has counts from before.
        if (entries.candidateOf(entries.find(request.policy)))
          candidate().reset(request).catch(ignore);
      }),
    ...{ release: both("release"), extend: both("extend") },
    acquire: (request, options) =>
      after(enforced.acquire(request, options), ({ id, allowed }) => {
        repeat({ ...request, id }, candidate().acquire);
        // The caller releases no denied permit.
        if (!allowed) repeat(request, () => candidate().release({ ...request, id }));
      }),
    withPermit(request, work, options) {
      const result = enforced.withPermit(request, work, options);
      after(NOW, () => repeat(request, () => candidate().withPermit(request, () => result)));
      return result;
    },
  };
}

function createRepeater(enforced: Calls, candidate: () => Calls, entries: PolicyEntries) {
  const repeat = (request: CheckRequest, call: (request: CheckRequest) => Promise<unknown>) => {
    if (entries.hasCandidate(request)) call(request).catch(ignore);
  };
  /** Runs `work` before the caller gets the answer, so that the calls for the candidate keep their order. */
  const after = <Answer>(answer: Promise<Answer>, work: (answer: Answer) => void) => {
    if (entries.hasCandidates) answer.then(work).catch(ignore);
    return answer;
  };
  const both = <Name extends "settle" | "refund" | "release" | "extend">(name: Name) => {
    const call = (calls: Calls, given: unknown[]) => Reflect.apply(calls[name], undefined, given);
    return ((...given: [CheckRequest]) =>
      after(call(enforced, given), () => {
        repeat(given[0], () => call(candidate(), given));
      })) as unknown as Calls[Name];
  };
  return { repeat, after, both };
}

/** Returns the decision of a candidate under the name of its policy. */
export function withPolicyName<Kind extends Decision>(decision: Kind): Kind {
  return { ...decision, policy: decision.policy.slice(0, -CANDIDATE.length) };
}
