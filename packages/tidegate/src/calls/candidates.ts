// Repeats each call for the candidates of its policies: limits that are counted, but not enforced. Callers never wait
// for a candidate, and its errors never reach them.

import type { Decision } from "../decision.ts";
import type {
  CheckOptions,
  IdOptions,
  KeyStatus,
  Reservation,
  ReserveOptions,
  SettleOptions,
  Used,
} from "../limiter.ts";
import {
  type CheckRequest,
  fieldsOf,
  type Held,
  type KeyRequest,
  listOf,
  type Requests,
  requestsOf,
} from "../policy/request.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { CallContext } from "./call-context.ts";
import { createChecks } from "./checks.ts";
import { createKeyCalls } from "./key-calls.ts";
import type { PolicyEntries } from "./policy-entries.ts";
import { createReservations } from "./reservations.ts";

const ignore = () => undefined;

/** The calls on the entries of a context, without those that only build on others. */
export function createBasicCalls(
  context: CallContext,
  checked?: Parameters<typeof createChecks>[1],
) {
  return {
    ...createChecks(context, checked),
    ...createReservations(context),
    ...createKeyCalls(context),
  };
}

export class Candidates {
  readonly #context: CallContext;
  readonly #entries: PolicyEntries;
  #created: ReturnType<typeof createBasicCalls> | undefined;

  constructor(context: CallContext, telemetry: Telemetry | undefined) {
    const { entries, entryOf } = context;
    this.#entries = entries;
    this.#context = {
      ...context,
      entryOf: (policy) => entries.candidateOf(entryOf(policy))!,
      decided: ({ parts: _, ...decision }) => telemetry?.candidateDecided?.(decision),
      alsoCharged: undefined,
      adapted: undefined,
      warn: ignore,
    };
  }

  /** Created with their first use: V8 optimizes a closure better if it has no twin. */
  get #calls() {
    this.#created ??= createBasicCalls(this.#context);
    return this.#created;
  }

  /** Runs `repeat` before the caller gets the answer, so that the calls for the candidate keep their order. */
  after<Answer>(answer: Promise<Answer>, repeat: (answer: Answer) => unknown): Promise<Answer> {
    if (this.#entries.hasCandidates) answer.then(repeat).catch(ignore);
    return answer;
  }

  check(
    requests: Requests,
    decision: Decision,
    { id, chargeDenied = false }: CheckOptions = {},
  ): void {
    const tried = this.#tried(requests, chargeDenied ? { ...decision, allowed: true } : decision);
    if (tried.length > 0)
      this.#calls.check(tried.map(fieldsOf), { id, chargeDenied }).catch(ignore);
  }

  async reserve(
    requests: Requests,
    reservation: Reservation,
    options?: ReserveOptions,
  ): Promise<void> {
    const tried = this.#tried(requests, reservation);
    if (tried.length === 0) return;
    const held = await this.#calls.reserve(tried, { id: reservation.id, ttl: options?.ttl });
    // The caller settles no denied reservation.
    if (!reservation.allowed) await this.#calls.settle(held, undefined, { outcome: "other" });
  }

  async changeHeld(
    name: "settle" | "extend",
    held: Held,
    used?: Used,
    { outcome, latencyMs }: SettleOptions = {},
  ): Promise<void> {
    const requests = listOf(requestsOf(held));
    // An override may have begun since the candidate was charged.
    const isTried = (_: unknown, index: number) => {
      const { policy, plan, limits } = requests[index]!;
      return (
        (plan ?? limits) === undefined && this.#entries.candidateOf(this.#entries.find(policy))
      );
    };
    const tried = {
      id: held.id,
      requests: requests.filter(isTried),
      ttlMs: held.ttlMs || undefined,
    };
    if (tried.requests.length === 0) return;
    if (name === "extend") await this.#calls.extend(tried);
    else
      await this.#calls.settle(tried, Array.isArray(used) ? used.filter(isTried) : used, {
        outcome,
        latencyMs,
      });
  }

  /** Adds the status under the candidate. */
  async peek(request: CheckRequest, status: KeyStatus): Promise<KeyStatus> {
    const { plan, ownLimits: limits } = status;
    if (!this.#entries.hasCandidate({ ...request, plan, limits })) return status;
    return { ...status, candidate: await this.#calls.peek(request) };
  }

  async refund(request: CheckRequest, options?: IdOptions): Promise<void> {
    if (this.#entries.hasCandidate(request)) await this.#calls.refund(request, { id: options?.id });
  }

  /** Resets a key, or blocks it. Also during an override: the candidate still has counts from before. */
  async changeKey({ policy, key }: KeyRequest, duration?: string | number): Promise<void> {
    if (this.#entries.candidateOf(this.#entries.find(policy)) === undefined) return;
    await (duration === undefined
      ? this.#calls.reset({ policy, key })
      : this.#calls.block({ policy, key }, duration));
  }

  /** If another policy denies, the candidate would not have been charged either. */
  #tried(requests: Requests, { allowed, policy }: Decision): CheckRequest[] {
    const entries = this.#entries;
    return listOf(requests).filter(
      (one) => entries.hasCandidate(one) && (allowed || entries.find(one.policy).name === policy),
    );
  }
}
