// Follows another API's rate limit: blocks a key for all processes when a response says that its quota is used up.

import { isPermits } from "../../algorithms/dispatch.ts";
import { untilAborted } from "../../calls/abort.ts";
import type { KeyRequest, Limiter } from "../../limiter.ts";
import { reportOnce } from "../../middleware/core/misuse.ts";
import { reportError } from "../../middleware/core/report-error.ts";
import { parseDurationWithUnit } from "../../options/duration.ts";
import { optionError } from "../../options/options.ts";
import { setNewest } from "../../platform/collections.ts";
import { withResolvers } from "../../platform/es2024.ts";
import { systemTimer } from "../../runtime/system.ts";
import { dateAfter } from "../../runtime/system-clock.ts";
import { emitWarning } from "../../runtime/warnings.ts";
import type { LimitFetchOptions } from "../options.ts";
import {
  isFromCache,
  type ResponseHead,
  readQuotas,
  readWaitMs,
  type StatedQuota,
} from "./quota-headers.ts";
import { Refill, ROUNDING_MS, SHORTEST_PAUSE_MS } from "./refill-pattern.ts";

type PauseOptions = Pick<
  LimitFetchOptions,
  "limiter" | "maxPause" | "deniedStatus" | "readQuota" | "onError" | "onWarning"
>;

/** A call that was sent to the API. */
export interface SentCall {
  /**
   * Pauses the key if need be. Call it before the permit is released, because that wakes the next call. Never rejects.
   * @param backoffMs the pause after a denial that states no time. It doubles while the API denies all calls.
   * @returns the milliseconds until a retry can succeed, if the API denied the call and that is within `maxPause`.
   */
  follow(response: ResponseHead, backoffMs?: number): Promise<number | undefined>;
  /** Ends a call that got no response. */
  end(): void;
}

/** The calls of one key in this process. */
class Traffic {
  readonly unanswered = new Set<SentCall>();
  /** By the id of the quota. */
  readonly refills = new Map<string | undefined, Refill>();
  /** When the newest call was sent that the API has served. */
  servedAt = 0;
  /** Denials in a row. Calls that were in flight together count once. */
  denials = 0;
  denialsExpireAt = 0;
  /** The end of a pause whose `block` failed. */
  pausedUntil = 0;
}

export const UP_TO_A_DAY = { minMs: 1, maxMs: 86_400_000, range: "from 1ms to 1d" };
export const PAUSED = "The API has asked for a pause.";
const MAX_KEYS = 10_000;
const MAX_QUOTAS = 16;
const MAX_DOUBLINGS = 5;
/** The backoff starts anew if no call follows its pause within this time. */
const BACKOFF_TTL_MS = 60_000;

/** By limiter, since an application may create a client of its SDK, with a new `fetch`, for each job. */
const states = new WeakMap<Limiter, Map<string, Traffic>>();

export class Pauses {
  readonly #options: PauseOptions;
  readonly #maxPauseMs: number;
  readonly #traffic: Map<string, Traffic>;

  constructor(options: PauseOptions) {
    this.#options = options;
    this.#maxPauseMs = parseDurationWithUnit("maxPause", options.maxPause ?? "1h", UP_TO_A_DAY);
    this.#traffic = states.get(options.limiter) ?? new Map();
    states.set(options.limiter, this.#traffic);
  }

  /** Returns the rest of a pause that the limiter does not enforce, because `block` failed. */
  localMs(key: KeyRequest): number {
    return Math.max((this.#traffic.get(nameOf(key))?.pausedUntil ?? 0) - nowMs(), 0);
  }

  begin(key: KeyRequest): SentCall {
    const name = nameOf(key);
    const traffic = this.#traffic.get(name) ?? new Traffic();
    setNewest(this.#traffic, name, traffic, MAX_KEYS);
    const { unanswered, refills } = traffic;
    const sentAt = nowMs();
    const denials = sentAt < traffic.denialsExpireAt ? traffic.denials : 0;
    // The wall clock may have been set back.
    traffic.servedAt = Math.min(traffic.servedAt, sentAt - 1);
    const call: SentCall = {
      follow: async (response, backoffMs = 0) => {
        call.end();
        const quotas = this.#readQuotas(response);
        const { isDenied, waitMs } = this.#readVerdict(response, quotas);
        // A late response describes a window that is over, if the API has served a call from after its reset.
        const current = quotas.filter(
          ({ resetAfterMs }) => sentAt + resetAfterMs > traffic.servedAt,
        );
        if (response.status < 400) traffic.servedAt = Math.max(traffic.servedAt, sentAt);
        traffic.denials = isDenied ? denials + 1 : 0;
        for (const quota of isDenied ? [] : current.filter(({ id }) => id)) {
          const refill = refills.get(quota.id) ?? new Refill();
          setNewest(refills, quota.id, refill, MAX_QUOTAS);
          refill.record(quota, sentAt, nowMs());
        }
        const untilRoom = async () => {
          const inFlight = await this.#countInFlight(key, current, unanswered.size, sentAt);
          const waits = current.map((quota) => {
            const { id, remaining, resetAfterMs } = quota;
            const missing = inFlight + 1 - Math.floor(remaining);
            if (missing <= 0) return 0;
            if (isDenied) return resetAfterMs;
            // A reset that was rounded down can be in the past.
            if (resetAfterMs === 0 && remaining === 0) return SHORTEST_PAUSE_MS;
            // A reset of exactly maxPause must not cause a warning.
            const maxMs = Math.max(resetAfterMs, this.#maxPauseMs);
            return Math.min(refills.get(id)?.waitMs(quota, missing) ?? resetAfterMs, maxMs);
          });
          return Math.max(0, ...waits);
        };
        const unstatedMs = isDenied ? backoffMs * 2 ** Math.min(denials, MAX_DOUBLINGS) : 0;
        // Retry-After takes precedence over a reset, as the IETF draft says.
        const pauseMs = waitMs || (await untilRoom()) || Math.min(unstatedMs, this.#maxPauseMs);
        traffic.denialsExpireAt = nowMs() + Math.min(pauseMs, this.#maxPauseMs) + BACKOFF_TTL_MS;
        if (pauseMs > 0) await this.#pause(key, traffic, Math.ceil(pauseMs));
        return isDenied && pauseMs <= this.#maxPauseMs ? pauseMs : undefined;
      },
      end: () => void unanswered.delete(call),
    };
    unanswered.add(call);
    return call;
  }

  /** Returns whether the API has denied the call, and the wait that it asks of all calls, or 0. */
  #readVerdict({ status, headers }: ResponseHead, quotas: readonly StatedQuota[]) {
    const isDenied = status === 429 || status === this.#options.deniedStatus;
    if (!isDenied && status !== 403 && status !== 503) return { isDenied, waitMs: 0 };
    const statedMs = readWaitMs(headers, nowMs());
    // Flask-Limiter repeats its reset as Retry-After in every response, also if the quota has room.
    const isEcho = readQuotas(headers, nowMs()).some(
      ({ remaining, resetAfterMs }) =>
        remaining > 0 && Math.abs(resetAfterMs - statedMs) <= ROUNDING_MS,
    );
    const waitMs = isEcho && status !== 429 ? 0 : statedMs;
    // GitHub denies with 403. A 503 is no denial, because the call may have run.
    const isLimited = waitMs > 0 || quotas.some(({ remaining }) => remaining < 1);
    return { isDenied: isDenied || (status === 403 && isLimited), waitMs };
  }

  #readQuotas({ status, headers }: ResponseHead): readonly StatedQuota[] {
    // A response from a cache has the numbers of an earlier call.
    if (isFromCache(headers)) return [];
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
    return readQuotas(headers, nowMs(), status);
  }

  /** Returns the other calls, of all processes, that the API may not have counted when it wrote these quotas. */
  async #countInFlight(
    key: KeyRequest,
    quotas: readonly StatedQuota[],
    here: number,
    sentAt: number,
  ): Promise<number> {
    const { limiter } = this.#options;
    try {
      const limits = limiter.describe(key.policy!, key.key, key).limits.filter(({ unit }) => !unit);
      const permits = limits.find(isPermits);
      // The store is asked only if its answer can cause a pause.
      if (
        !permits ||
        !quotas.some(({ remaining }) => remaining > here && remaining < permits.limit)
      )
        return here;
      const state = await limiter.peek(key);
      const { limit = 0, remaining = 0 } =
        state.limits.find(({ name }) => name === permits.name) ?? {};
      // If nearly all permits are taken, or the pace holds calls back, the free ones will most likely be taken before
      // the next response arrives.
      const isBusy = remaining <= limit / 4 || !state.allowed || state.delayMs > 0;
      const held = isBusy ? limit : limit - remaining;
      // Earlier calls are counted already, although their bodies may still stream. A pace bounds the later ones,
      // and those that start until the next response, which takes about as long as this one.
      const unseenMs = 2 * (nowMs() - sentAt);
      const begun = limits
        .filter(({ algorithm }) => algorithm === "leaky-bucket")
        .map((pace) => Math.round((unseenMs * pace.limit) / pace.windowMs));
      return Math.max(here, Math.min(held - 1, ...begun));
    } catch {
      // If the limiter fails, the calls of this process are all that can be counted.
      return here;
    }
  }

  /** A pause only grows, so no response can undo that of another. */
  async #pause(key: KeyRequest, traffic: Traffic, askedMs: number): Promise<void> {
    const { limiter, onWarning = emitWarning } = this.#options;
    const pauseMs = Math.min(askedMs, this.#maxPauseMs);
    if (askedMs > pauseMs) {
      const message =
        `An API asked for a pause of ${askedMs / 1_000} s. Calls for the policy "${key.policy ?? "default"}" ` +
        `resume after ${pauseMs / 1_000} s instead. To wait as long as the API asks, raise maxPause.`;
      reportOnce(onWarning, "TIDEGATE_MAX_PAUSE", message, key.policy);
    }
    try {
      await limiter.block(key, `${pauseMs}ms`);
    } catch (cause) {
      traffic.pausedUntil = Math.max(traffic.pausedUntil, nowMs() + pauseMs);
      this.#report(
        new Error(`${PAUSED} Only this process pauses, because block() failed.`, { cause }),
      );
    }
  }

  readonly #report = (error: unknown): void => void reportError(this.#options, error, undefined);
}

const nameOf = ({ policy = "", key }: KeyRequest): string => `${policy}:${key}`;

export const nowMs = (): number => dateAfter(0).getTime();

/** Rejects if the signal aborts. Ends early if the limiter closes; the next schedule() then rejects. */
export async function sleep(
  limiter: Limiter,
  ms: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  signal?.throwIfAborted();
  if (ms <= 0) return;
  const { promise, resolve } = withResolvers<void>();
  await untilAborted(promise, signal)
    .finally(systemTimer.after(Math.ceil(ms), resolve))
    .finally(limiter.onClose?.(resolve));
}
