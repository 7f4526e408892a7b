// check, checkEach and peek over the network.

import type { Decision, Limiter } from "tidegate";
import { type QueueHints, runCall } from "tidegate/internal";
import { requestError } from "tidegate/internal/options";
import type { Remote } from "./remote.ts";
import type { RequestDenials } from "./remote-call.ts";
import {
  bodiesWithIds,
  checkBody,
  type RequestsBody,
  requestsBody,
  withId,
} from "./request-bodies.ts";

/** Each method validates its arguments, calls the service, and says how the fallback would decide. */
export function createChecks(remote: Remote) {
  const { mirror } = remote;
  const checkInFallback = (body: RequestsBody, id: string | undefined, denials: RequestDenials) =>
    mirror.decide(body, denials, (limiter, known) => limiter.check(known, { id }));

  return {
    check: (requests, options, hints?: QueueHints) =>
      runCall("check", options, async () => {
        const body = requestsBody(requests);
        if (options?.chargeDenied) {
          throw requestError("chargeDenied", "left out for a client", true);
        }

        const fallback = (denials: RequestDenials) => checkInFallback(body, options?.id, denials);
        const call = { method: "check", body: withId(body, options?.id) } as const;
        const decision = await remote.call<Decision>(call, { fallback, ...hints });
        remote.report(decision, body);
        return decision;
      }),

    // A client can never decide without waiting. It still rejects a wrong call, as the library does.
    checkNow(requests) {
      remote.requireOpen();
      requestsBody(requests);
      return undefined;
    },

    checkEach: (all, options) =>
      runCall("checkEach", options, async () => {
        const requests = bodiesWithIds(all);
        const fallback = (denials: RequestDenials) =>
          Promise.all(
            requests.map(({ id, ...request }, index) =>
              checkInFallback(request, id, [denials[index]]),
            ),
          );
        const decisions = await remote.call(
          { method: "checkEach", body: { requests } },
          { fallback },
        );

        for (const [index, decision] of decisions.entries())
          remote.report(decision, requests[index]!);
        return decisions;
      }),

    peek: (request, options) =>
      runCall("peek", options, () => {
        const body = checkBody(request);
        const fallback = async (denials: RequestDenials) => {
          const status = await mirror.decide(body, denials, (limiter) => limiter.peek(body));
          return { limits: [], ...status };
        };
        return remote.call({ method: "peek", body }, { fallback });
      }),
  } satisfies Partial<Limiter>;
}
