// check, checkAll, checkEvery, peek and schedule over the network.

import type { CheckRequest, Decision, Limiter, Timer } from "tidegate";
import { abortable, Turns, withDegraded } from "tidegate/internal";
import { requestError } from "tidegate/validation";
import type { Remote, RequestDenials } from "./remote.ts";
import { checkBodies, checkBody } from "./request-bodies.ts";

export function createChecks(remote: Remote, timer: Timer) {
  const { mirror, telemetry } = remote;
  const turns = new Turns(timer);
  const checkAlone = async (request: CheckRequest) =>
    remote.decideUnknown(request) ?? mirror.limiter.check(request);
  const reported = (decision: Decision, request: CheckRequest | undefined) => {
    telemetry.decided?.(decision, request?.cost ?? 1);
    return decision;
  };
  const check: Limiter["check"] = (request, options) =>
    abortable(options?.signal, async () => {
      const body = checkBody(request);
      if (options?.chargeDenied) throw requestError("chargeDenied", "left out for a client", true);
      const fallback = async ([denial]: RequestDenials) => denial ?? checkAlone(body);
      return reported(await remote.call({ method: "check", body }, { fallback }), body);
    });
  return {
    check,
    checkNow(request) {
      remote.requireOpen();
      checkBody(request);
      return undefined;
    },
    checkAll: (all, options) =>
      abortable(options?.signal, async () => {
        const requests = checkBodies(all);
        const fallback = (denials: RequestDenials) =>
          Promise.all(requests.map((one, index) => denials[index] ?? checkAlone(one)));
        const decisions = await remote.call(
          { method: "checkAll", body: { requests } },
          { fallback },
        );
        return decisions.map((decision, index) => reported(decision, requests[index]));
      }),
    checkEvery: (all, options) =>
      abortable(options?.signal, async () => {
        if (options?.each !== undefined)
          throw requestError("each", "left out for a client", options.each);
        const body = { requests: checkBodies(all), id: options?.id };
        const fallback = async (denials: RequestDenials) =>
          denials.find(Boolean) ?? checkEveryAlone(remote, body.requests, options);
        const decision = await remote.call({ method: "checkEvery", body }, { fallback });
        return reported(
          decision,
          all.find(({ policy }) => policy === decision.policy),
        );
      }),
    peek: (request, options) =>
      abortable(options?.signal, () => {
        const body = checkBody(request);
        const fallback = async ([denial]: RequestDenials) => {
          const decision = denial ?? remote.decideUnknown(body);
          return decision ? { ...decision, limits: [] } : mirror.limiter.peek(body);
        };
        return remote.call({ method: "peek", body }, { fallback });
      }),
    schedule: async (request, options) =>
      turns.wait(await check(request, options), options?.signal),
  } satisfies Partial<Limiter>;
}

async function checkEveryAlone(
  remote: Remote,
  requests: readonly CheckRequest[],
  options: Parameters<Limiter["checkEvery"]>[1],
): Promise<Decision> {
  const unknown = requests.flatMap((request) => remote.decideUnknown(request) ?? []);
  const known = requests.filter(({ policy }) => !remote.mirror.lacks(policy));
  const decision =
    unknown.find(({ allowed }) => !allowed) ?? (known.length === 0 ? unknown[0] : undefined);
  return decision ?? withDegraded(await remote.mirror.limiter.checkEvery(known, options), unknown);
}
