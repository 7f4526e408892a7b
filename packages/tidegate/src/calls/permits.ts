// acquire, release, extend and withPermit: the calls for policies with a concurrency limit.

import { type Decision, isCounted } from "../decision.ts";
import type { CheckRequest, Held, Limiter } from "../limiter.ts";
import { invalid, show } from "../options/problem.ts";
import { countedKey } from "../policy/counted-key.ts";
import type { Policy } from "../policy/policy.ts";
import { requestError } from "../policy/request.ts";
import { createSystemId } from "../runtime/system.ts";
import {
  abortable,
  type CallContext,
  orLater,
  reported,
  validateCheck,
  validateHeld,
} from "./call-context.ts";
import type { LimiterPolicy } from "./policy-entries.ts";
import { type PermitTtl, withPermit } from "./with-permit.ts";

type PermitCalls = Pick<Limiter, "acquire" | "release" | "extend" | "withPermit">;

export function createPermits(context: CallContext): PermitCalls {
  async function acquire(
    request: CheckRequest,
    signal: AbortSignal | undefined,
  ): Promise<PermitTtl> {
    const entry = validateCheck(context, request);
    requirePermits(entry);
    const { key, id = createSystemId(), cost = 1 } = request;
    if (cost === 0) throw requestError("cost", "at least 1 for a permit", cost);
    const target = context.entries.target(entry, key, cost);
    if (target.fixed !== undefined) {
      const answer = { key, id, cost, ttlMs: 0 };
      return { permit: { ...reported(context, target.fixed, cost), ...answer }, ttlMs: 0 };
    }
    const { policy, store } = target;
    const parts = [{ policy, key: countedKey(key), cost }];
    const { decision, done, held } = await store.run({
      kind: "take",
      parts,
      permit: id,
      freshPermit: request.id === undefined,
    });
    if (signal?.aborted === true && request.id === undefined) {
      // The caller never received the new id, so only this call can release the permit.
      await change("release", { policy: policy.name, key, id }).catch(() => false);
    }
    const ttlMs = done && isCounted(decision) ? ttlMsOf(policy) : 0;
    const own =
      held === undefined
        ? { id, cost, ttlMs }
        : { id, cost: held.units, ttlMs: Math.max(Math.floor(held.leftUs / 1_000), 1) };
    const answer = orLater(target, withRetryHint(policy, decision));
    return {
      permit: { ...reported(context, answer, cost), key, ...own },
      ttlMs,
    };
  }

  async function change(kind: "release" | "extend", permit: Held): Promise<boolean> {
    const { entry, target } = validateHeld(context, permit);
    requirePermits(entry);
    // A key without a limit holds any permit; a blocked key holds none.
    if (target.fixed !== undefined) return target.fixed.allowed;
    const { policy, store } = target;
    const parts = [{ policy, key: countedKey(permit.key), cost: 0 }];
    const command = { kind: kind === "release" ? "settle" : kind, parts, id: permit.id } as const;
    return (await store.run(command)).done;
  }

  const calls: PermitCalls = {
    acquire: (request, options) =>
      abortable(options?.signal, async () => (await acquire(request, options?.signal)).permit),
    release: (permit, options) => abortable(options?.signal, () => change("release", permit)),
    extend: (permit, options) => abortable(options?.signal, () => change("extend", permit)),
    withPermit: (request, work, options) => {
      const { signal } = options ?? {};
      const take = () => abortable(signal, () => acquire(request, signal));
      return withPermit(calls, take, context.timer, work, signal);
    },
  };
  return calls;
}

const RETRY_HINT_MS = 1_000;

/** The store's wait ends with a ttl. Most permits are released long before that, so a caller should retry sooner. */
function withRetryHint({ limits, limitNames }: Policy, decision: Decision): Decision {
  if ((decision.retryAfterMs ?? 0) <= RETRY_HINT_MS || decision.source === "fail-closed")
    return decision;
  const bound = limits[limitNames.indexOf(decision.limitName)];
  return bound?.algorithm === "concurrency"
    ? { ...decision, retryAfterMs: RETRY_HINT_MS }
    : decision;
}

/** Returns the shortest ttl among a policy's concurrency limits, in milliseconds. */
function ttlMsOf({ limits }: Policy): number {
  const held = limits.filter(({ algorithm }) => algorithm === "concurrency");
  return Math.min(...held.map(({ windowUs }) => windowUs)) / 1_000;
}

function requirePermits({ policy }: LimiterPolicy): void {
  if (policy.hasPermits) return;
  const wrong = "must have a concurrency limit";
  const remedy = "use a check instead";
  throw invalid({ path: ["policy"], wrong, got: show(policy.name), remedy }, "INVALID_REQUEST");
}
