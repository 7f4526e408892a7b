// Follows another API's rate limit: blocks a key for all processes when a response says that its quota is used up.

import { isPermits } from "../algorithms/dispatch.ts";
import { untilAborted } from "../calls/call-context.ts";
import type { KeyRequest, Limiter } from "../limiter.ts";
import { reportError } from "../middleware/core/call-guard.ts";
import { reportOnce } from "../middleware/core/misuse.ts";
import { validateDuration } from "../options/duration.ts";
import { optionError } from "../options/options.ts";
import { systemTimer } from "../runtime/system.ts";
import { dateAfter } from "../runtime/system-clock.ts";
import { emitWarning } from "../runtime/warnings.ts";
import type { LimitFetchOptions } from "./options.ts";
import { type ApiQuota, readQuotas, readWaitMs } from "./quota-headers.ts";

export type ResponseHead = Pick<Response, "status" | "headers">;

type PauseOptions = Pick<
  LimitFetchOptions,
  "limiter" | "maxPause" | "readQuota" | "onError" | "onWarning"
>;

/** A call that was sent to the API. */
export interface SentCall {
  /**
   * Pauses the key if need be. Call it before the permit is released, because that wakes the next call. Never rejects.
   * @param backoffMs the pause after a denial that states no time.
   * @returns the milliseconds until a retry can succeed, if the API denied the call and that is within `maxPause`.
   */
  follow(response: ResponseHead, backoffMs?: number): Promise<number | undefined>;
  /** Ends a call that got no response. */
  end(): void;
}

/** The calls of one key in this process. */
interface Traffic {
  readonly unanswered: Set<SentCall>;
  /** When the newest call was sent that the API has served. */
  servedAt: number;
}

export const UP_TO_A_DAY = { leastMs: 1, mostMs: 86_400_000, range: "from 1ms to 1d" };
export const PAUSED = "The API has asked for a pause.";
const MAX_LOCAL_PAUSES = 10_000;

/** By limiter, since an application may create a client of its SDK, with a new `fetch`, for each job. */
const states = new WeakMap<
  Limiter,
  { traffic: Map<string, Traffic>; pausedUntil: Map<string, number> }
>();

export class Pauses {
  readonly #options: PauseOptions;
  readonly #maxPauseMs: number;
  readonly #traffic: Map<string, Traffic>;
  /** Pauses whose `block` failed. They apply to this process only. */
  readonly #pausedUntil: Map<string, number>;

  constructor(options: PauseOptions) {
    this.#options = options;
    this.#maxPauseMs = validateDuration("maxPause", options.maxPause ?? "1h", UP_TO_A_DAY);
    const state = states.get(options.limiter) ?? { traffic: new Map(), pausedUntil: new Map() };
    states.set(options.limiter, state);
    this.#traffic = state.traffic;
    this.#pausedUntil = state.pausedUntil;
  }

  /** Returns the rest of a pause that the limiter does not enforce, because `block` failed. */
  localMs(key: KeyRequest): number {
    const leftMs = (this.#pausedUntil.get(nameOf(key)) ?? 0) - nowMs();
    if (leftMs <= 0) this.#pausedUntil.delete(nameOf(key));
    return Math.max(leftMs, 0);
  }

  begin(key: KeyRequest): SentCall {
    const name = nameOf(key);
    const traffic = this.#traffic.get(name) ?? { unanswered: new Set(), servedAt: 0 };
    const sentAt = nowMs();
    const call: SentCall = {
      follow: async ({ status, headers }, backoffMs = 0) => {
        call.end();
        const waitMs = status >= 400 ? readWaitMs(headers, nowMs()) : 0;
        const quotas = this.#quotasOf(headers);
        // GitHub denies with 403.
        const isDenied =
          status === 429 ||
          (status === 403 && (waitMs > 0 || quotas.some(({ remaining }) => remaining < 1)));
        // A late response describes a window that is over, if the API has served a call from after its reset.
        const current = quotas.filter(
          ({ resetAfterMs }) => sentAt + resetAfterMs > traffic.servedAt,
        );
        if (status < 400) traffic.servedAt = Math.max(traffic.servedAt, sentAt);
        // Retry-After takes precedence over a reset, as the IETF draft says.
        const statedMs =
          isDenied && waitMs > 0
            ? waitMs
            : await this.#untilReset(key, current, traffic.unanswered.size);
        const pauseMs = statedMs || (isDenied ? Math.min(backoffMs, this.#maxPauseMs) : 0);
        if (pauseMs > 0) await this.#pause(key, Math.ceil(pauseMs));
        return isDenied && pauseMs <= this.#maxPauseMs ? pauseMs : undefined;
      },
      end: () => {
        if (traffic.unanswered.delete(call) && traffic.unanswered.size === 0)
          this.#traffic.delete(name);
      },
    };
    traffic.unanswered.add(call);
    this.#traffic.set(name, traffic);
    return call;
  }

  #quotasOf(headers: Headers): readonly ApiQuota[] {
    // A response from a cache has the numbers of an earlier call.
    if (Number(headers.get("age")) > 0) return [];
    try {
      const quota = this.#options.readQuota?.(headers);
      if (Number.isFinite(quota?.remaining) && Number.isFinite(quota?.resetAfterMs))
        return [quota!];
      if (quota instanceof Promise) quota.catch(this.#report);
      if (quota)
        throw optionError(
          "readQuota",
          "a function that returns the numbers { remaining, resetAfterMs }",
          quota,
        );
    } catch (error) {
      this.#report(error);
    }
    return readQuotas(headers, nowMs());
  }

  /** Returns the time until the reset of all quotas that the calls in flight will use up; 0 if there are none. */
  async #untilReset(
    key: KeyRequest,
    quotas: readonly ApiQuota[],
    inFlightHere: number,
  ): Promise<number> {
    const undecided = quotas
      .map(({ remaining }) => remaining)
      .filter((left) => left > inFlightHere);
    // If the limiter fails, the calls of this process are all that can be counted.
    const permits = await this.#countPermits(key, Math.min(...undecided)).catch(() => 0);
    const inFlight = Math.max(inFlightHere, permits - 1);
    const usedUp = quotas.filter(({ remaining }) => Math.floor(remaining) <= inFlight);
    return Math.max(0, ...usedUp.map(({ resetAfterMs }) => resetAfterMs));
  }

  /** Returns the permits that all processes hold. Asks the store only if they can be more than `remaining`. */
  async #countPermits(key: KeyRequest, remaining: number): Promise<number> {
    const { limiter } = this.#options;
    const permits = limiter
      .describe(key.policy!, key.key, key)
      .limits.find((limit) => isPermits(limit) && !limit.unit);
    if (permits === undefined || permits.limit <= remaining) return 0;
    const status = (await limiter.peek(key)).limits.find(({ name }) => name === permits.name);
    if (status === undefined) return 0;
    // If nearly all permits are taken, the free ones are most likely on their way to waiting calls.
    return status.remaining <= status.limit / 4 ? status.limit : status.limit - status.remaining;
  }

  /** A pause only grows, so no response can undo that of another. */
  async #pause(key: KeyRequest, askedMs: number): Promise<void> {
    const { limiter, onWarning = emitWarning } = this.#options;
    const pauseMs = Math.min(askedMs, this.#maxPauseMs);
    if (askedMs > pauseMs) {
      const message =
        `An API asked for a pause of ${askedMs / 1_000} s. Calls for the policy "${key.policy ?? "default"}" ` +
        `resume after ${pauseMs / 1_000} s. If the API is right, raise maxPause.`;
      reportOnce(onWarning, "TIDEGATE_MAX_PAUSE", message, key.policy);
    }
    try {
      await limiter.block(key, pauseMs);
    } catch (cause) {
      const paused = this.#pausedUntil;
      paused.set(nameOf(key), nowMs() + Math.max(pauseMs, this.localMs(key)));
      if (paused.size > MAX_LOCAL_PAUSES) paused.delete(paused.keys().next().value!);
      this.#report(
        new Error(`${PAUSED} Only this process pauses, because block() failed.`, { cause }),
      );
    }
  }

  readonly #report = (error: unknown): void => void reportError(this.#options, error, undefined);
}

export const nameOf = ({ policy = "", key }: KeyRequest): string => `${policy}:${key}`;

export const nowMs = (): number => dateAfter(0).getTime();

/** Rejects if the signal aborts. Ends early if the limiter closes; the next schedule() then rejects. */
export async function sleep(
  limiter: Limiter,
  ms: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  signal?.throwIfAborted();
  if (ms <= 0) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  await untilAborted(promise, signal)
    .finally(systemTimer.after(Math.ceil(ms), resolve))
    .finally(limiter.onClose?.(resolve));
}
