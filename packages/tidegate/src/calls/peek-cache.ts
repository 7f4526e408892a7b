// Repeats the answers of `peek` under the rules of the denial cache. Unlike that cache, it also knows that a key had
// room, so a caller can tell which keys of a list are denied, and for how long, without asking the store.

import type { Decision } from "../decisions/decision.ts";
import type { KeyStatus } from "../decisions/results.ts";
import type { Limiter } from "../limiter.ts";
import { setNewest } from "../platform/collections.ts";
import { IS_WORKER } from "../platform/node-module.ts";
import { sha256 } from "../platform/sha256.ts";
import { isSamePolicy, type Policy } from "../policy/policy.ts";
import type { Clock } from "../ports/clock.ts";
import { nameOfPart } from "../ports/parts.ts";
import type { PeekRequest, RecentPeeks } from "../ports/recent-peeks.ts";
import type { CallPart } from "../ports/store.ts";
import type { CallContext } from "./call-context.ts";
import { createKeyParts } from "./requests/parts.ts";

/** Each takes about a kilobyte. */
const MAX_PEEKS = 10_000;

interface CachedPeek {
  readonly policy: Policy;
  /** In microseconds. */
  readonly askedAt: number;
  /** It may still be in flight, so that a burst shares one call. It lacks its key. */
  readonly status: Promise<KeyStatus>;
}

export class PeekCache implements RecentPeeks {
  readonly #limiter: Pick<Limiter, "peek">;
  readonly #context: CallContext;
  /** The clock of the limiter's stores. */
  readonly #clock: Clock;
  readonly #peeks = new Map<string, CachedPeek>();

  constructor(limiter: Pick<Limiter, "peek">, context: CallContext, clock: Clock) {
    this.#limiter = limiter;
    this.#context = context;
    this.#clock = clock;
  }

  canDeny(request: PeekRequest): boolean {
    return !this.#context.isShared || this.#findCachedPart(request) !== undefined;
  }

  peek(request: PeekRequest): Promise<KeyStatus> {
    return this.#context.isShared ? this.#peekShared(request) : this.#limiter.peek(request);
  }

  async #peekShared(request: PeekRequest): Promise<KeyStatus> {
    const part = this.#findCachedPart(request);
    if (part === undefined) return this.#limiter.peek(request);

    // A key may be an account's name, or a password typed in its place, so the cache has only its hash.
    const name = sha256(`${part.cost} ${nameOfPart(part)}`);
    const cached = this.#peeks.get(name);
    const isValid =
      cached !== undefined &&
      isSamePolicy(cached.policy, part.policy) &&
      part.store.mayRepeatAnswer?.(part, cached.askedAt);
    if (!isValid) return this.#ask(name, part, request);

    const status = await cached.status;
    const ageMs = Math.floor((this.#clock.now() - cached.askedAt) / 1_000);
    const hasDenialEnded =
      !status.allowed && ageMs >= (status.retryAfterMs ?? Number.POSITIVE_INFINITY);
    if (hasDenialEnded) return this.#ask(name, part, request);
    return repeatStatus({ ...status, key: part.key }, ageMs);
  }

  reportDenial(denial: Decision): void {
    this.#context.decided?.(denial, 1);
  }

  /** An override that blocks a key or makes it unlimited has no part, and a policy with several units has several. */
  #findCachedPart(request: PeekRequest): CallPart | undefined {
    const { parts } = createKeyParts(this.#context, request);
    const part = parts.length === 1 ? parts[0] : undefined;
    return part?.store.cachesDenialsOf?.(part.policy) ? part : undefined;
  }

  async #ask(name: string, { policy }: CallPart, request: PeekRequest): Promise<KeyStatus> {
    const askedAt = this.#clock.now();
    const status = this.#limiter.peek(request);
    // In a Cloudflare Worker, no request may wait for the call of another.
    if (IS_WORKER) await status;
    const withoutKey = status.then((answer) => ({ ...answer, key: "" }));
    setNewest(this.#peeks, name, { policy, askedAt, status: withoutKey }, MAX_PEEKS);

    const answer = await withoutKey.catch(() => undefined);
    if (answer?.source !== "store") this.#peeks.delete(name);
    return status;
  }
}

/** Reduces the times of an answer by its age. A degraded answer keeps its source. */
function repeatStatus(status: KeyStatus, ageMs: number): KeyStatus {
  const { retryAfterMs, resetAfterMs, source } = status;
  if (source !== "store") return status;

  return {
    ...status,
    retryAfterMs: retryAfterMs === null ? null : Math.max(retryAfterMs - ageMs, 0),
    resetAfterMs: Math.max(resetAfterMs - ageMs, 0),
    source: "cache",
  };
}
