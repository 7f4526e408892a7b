// The commands that a service takes over the Redis protocol, as Frontends. `can` says which requests one can express.

import type { Redis } from "ioredis";
import type { Decision } from "tidegate";
import type { Request } from "../draw-history.ts";
import type { Answer } from "../model/model.ts";
import type { Frontend } from "../world.ts";

type DecisionReply = [
  allowed: 0 | 1,
  limit: number,
  remaining: number,
  retryMs: number,
  resetMs: number,
  delayMs: number,
  source: Decision["source"],
];
type ThrottleReply = [isDenied: 0 | 1, limit: number, remaining: number, retrySeconds: number];

/** Stands for the time to retry in a reply that has none. */
const NO_RETRY = -1;

/** The commands TIDEGATE.* of the Redis protocol. The requests of a list are joined by AND. */
export function respFrontend(redis: Redis): Frontend {
  const wordsOf = ({ policy, key, cost = 1, plan }: Request) => [
    policy,
    key,
    ...(typeof cost === "number"
      ? [cost]
      : Object.entries(cost).flatMap((unit) => ["UNIT", ...unit])),
    ...(plan === undefined ? [] : ["PLAN", plan]),
  ];
  async function decide(
    command: string,
    requests: Request | Request[],
    id?: string,
  ): Promise<Answer> {
    const words = [requests].flat().flatMap((request) => ["AND", ...wordsOf(request)]);
    const reply = await redis.call(command, ...words.slice(1), ...(id ? ["ID", id] : []));
    const [allowed, , remaining, retryMs, , delayMs, source] = reply as DecisionReply;
    const retryAfterMs = retryMs === NO_RETRY ? null : retryMs;
    return { allowed: allowed === 1, remaining, retryAfterMs, delayMs, source };
  }
  return {
    name: "Redis protocol",
    can: (requests) => requests.every((request) => !request.limits),
    check: (requests, { id }) => decide("TIDEGATE.CHECK", requests, id),
    peek: (request) => decide("TIDEGATE.PEEK", request),
    refund: (request) => decide("TIDEGATE.REFUND", request),
    reset: ({ policy, key }) => redis.call("TIDEGATE.RESET", policy, key),
    block: ({ policy, key }, duration) => redis.call("TIDEGATE.BLOCK", policy, key, duration),
  };
}

/** CL.THROTTLE of redis-cell, whose arguments are: key, capacity less one, units, seconds for those units, cost. */
export function throttleFrontend(redis: Redis): Frontend {
  async function throttle(
    { key, cost, limits }: Request,
    { isRefund = false } = {},
  ): Promise<Answer> {
    const { capacity, refill } = limits![0] as { capacity: number; refill: string };
    // A refill has the form "1/86400s".
    const [count, seconds] = refill.slice(0, -1).split("/") as [string, string];
    const words = [key, capacity - 1, count, seconds, isRefund ? -Number(cost) : Number(cost)];
    const [isDenied, , remaining, retrySeconds] = (await redis.call(
      "CL.THROTTLE",
      ...words,
    )) as ThrottleReply;
    const roundedWaitMs = retrySeconds === NO_RETRY ? undefined : 1_000 * retrySeconds;
    return { allowed: isDenied === 0, remaining, roundedWaitMs };
  }
  return {
    name: "CL.THROTTLE",
    can: ([request, ...others], id) =>
      others.length === 0 &&
      !id &&
      request!.policy === "api" &&
      (request!.limits ?? []).some(({ name }) => name === "api"),
    isPreferred: true,
    check: (request) => throttle(request as Request),
    refund: (request) => throttle(request, { isRefund: true }),
  };
}
