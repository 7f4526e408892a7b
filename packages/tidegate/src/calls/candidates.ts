// Repeats each call for the candidate of its policy: limits that are counted, but not enforced. Callers never wait
// for a candidate, and its errors never reach them.

import type { Decision } from "../decision.ts";
import type { CheckOptions, CheckRequest, Held } from "../limiter.ts";
import { CANDIDATE } from "../policy/policy.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import { type CallContext, validateCheck } from "./call-context.ts";
import { type AnyCall, deriveCalls, type LimiterCalls } from "./call-table.ts";
import { createCalls, type DecidingCalls } from "./create-calls.ts";

const ignore = () => undefined;
const NOW = Promise.resolve();

/** Creates the calls of a limiter. */
export function withCandidates(
  context: CallContext,
  telemetry: Telemetry | undefined,
): LimiterCalls {
  const { entries } = context;
  const { candidate, repeat, after } = createRepeater(context, telemetry);
  const checked = (request: CheckRequest, answer: Promise<unknown>, options?: CheckOptions) => {
    const chargeDenied = options?.chargeDenied === true;
    after(answer, () => repeat(request, () => candidate().check(request, { chargeDenied })));
  };
  const enforced = createCalls({ ...context, checked });
  const derived = deriveCalls((name, effect) => {
    const callOf = (calls: DecidingCalls) => calls[name as keyof DecidingCalls] as AnyCall;
    if (effect === "look") return callOf(enforced);
    return (request, ...rest) =>
      after(callOf(enforced)(request, ...rest), (answer) => {
        const call = callOf(candidate());
        if (effect === "take") for (const one of [request].flat()) repeat(one, candidate().check);
        else if (effect === "hold") repeat({ ...request, id: (answer as Held).id }, call);
        else repeat(request, () => call(request, ...rest));
      });
  });
  return {
    ...derived,
    check: enforced.check,
    checkNow(request) {
      const decision = enforced.checkNow(request);
      if (entries.hasCandidates && decision !== undefined) repeat(request, candidate().check);
      return decision;
    },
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
    async explain(request) {
      const override = entries.overrideOf(validateCheck(context, request), request.key);
      const [decision, tried] = await Promise.all([
        enforced.peek(request),
        entries.hasCandidate(request) ? candidate().peek(request).then(withPolicyName) : undefined,
      ]);
      return { decision, override, candidate: tried };
    },
    schedule(request, options) {
      // Not after the answer, which waits for its turn.
      checked(request, NOW);
      return enforced.schedule(request, options);
    },
    reset: (request) =>
      after(enforced.reset(request), () => {
        // Also during an override: the candidate still has counts from before.
        if (entries.candidateOf(entries.find(request.policy)))
          candidate().reset(request).catch(ignore);
      }),
    acquire: (request, options) =>
      after(derived.acquire(request, options), ({ id, allowed }) => {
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

function createRepeater(
  { entries, entryOf, timer }: CallContext,
  telemetry: Telemetry | undefined,
) {
  let calls: DecidingCalls | undefined;
  /** Creates the calls for candidates with their first use: V8 optimizes a closure better if it has no twin. */
  const candidate = () => {
    calls ??= createCalls({
      entries,
      entryOf: (policy) => entries.candidateOf(entryOf(policy))!,
      decided: (decision) => telemetry?.candidateDecided?.(withPolicyName(decision)),
      timer,
    });
    return calls;
  };
  const repeat = (request: CheckRequest, call: (request: CheckRequest) => Promise<unknown>) => {
    if (entries.hasCandidate(request)) call(request).catch(ignore);
  };
  /** Runs `work` before the caller gets the answer, so that the calls for the candidate keep their order. */
  const after = <Answer>(answer: Promise<Answer>, work: (answer: Answer) => void) => {
    if (entries.hasCandidates) answer.then(work).catch(ignore);
    return answer;
  };
  return { candidate, repeat, after };
}

/** Returns the decision of a candidate under the name of its policy. */
function withPolicyName<Kind extends Decision>(decision: Kind): Kind {
  return { ...decision, policy: decision.policy.slice(0, -CANDIDATE.length) };
}
