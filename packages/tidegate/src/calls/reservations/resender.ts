// Sends settlements again that found the store, or the service, unavailable. That is safe because they are idempotent.

import type { Decision } from "../../decisions/decision.ts";
import { createFailOpen } from "../../decisions/store-failure.ts";
import { isUnavailable } from "../../errors.ts";
import type { CheckRequest, Held, Settlement } from "../../limiter.ts";
import type { Policy } from "../../policy/policy.ts";
import { requestsOf, toRequestList } from "../../policy/request.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Warning } from "../../ports/telemetry.ts";
import type { Timer } from "../../ports/timer.ts";

const PAUSE_MS = 500;
/** Settlements that are sent at once. If all of them fail, the others wait for the next round. */
const BATCH = 100;
/** For a reservation that comes without its `ttlMs`. */
const DEFAULT_TTL_MS = 60_000;
const MAX_BYTES = 2 ** 25;
/** Sizes in memory, without strings: of the settlement of a request with eight units, and of each of its own limits. */
const REQUEST_BYTES = 2_400;
const LIMIT_BYTES = 3_000;

const LOST: Warning = {
  code: "TIDEGATE_SETTLEMENT_LOST",
  message:
    "A settlement was lost, because the store was unavailable until the reservation expired or the limiter " +
    "closed. The estimate stays charged. Give reservations a longer ttl.",
};

interface Unsent {
  readonly send: () => Promise<Settlement>;
  readonly untilUs: number;
  readonly bytes: number;
}

/** The parts of a settlement without an answer, and a function that combines their decisions. */
export interface Unanswered {
  readonly parts: readonly { policy: Policy; key: string; decision: Decision | undefined }[];
  decide(): Decision;
}

/** The parts of a limiter that its SettlementSender uses. */
export interface ResenderOptions {
  /** Waits between two tries. */
  readonly timer: Timer;
  /** Measures the ttl, after which a settlement is given up. */
  readonly clock: Clock;
  /** Reports a settlement that is lost. */
  readonly warn: (warning: Warning) => void;
  /** The most memory for settlements that wait. */
  readonly maxBytes?: number | undefined;
}

export class Resender {
  readonly #options: ResenderOptions;
  readonly #unsent = new Map<string, Unsent>();
  #bytes = 0;
  /** Set while a round is planned or runs. */
  #cancel: (() => void) | undefined;
  #isClosed = false;

  constructor(options: ResenderOptions) {
    this.#options = options;
  }

  settle(
    held: Held,
    send: () => Settlement | Promise<Settlement>,
    unanswered: Unanswered,
  ): Settlement | Promise<Settlement> {
    const waiting = this.#unsent.size === 0 ? undefined : this.#unsent.get(nameOf(held));
    const sent =
      waiting?.send().then((settlement) => {
        this.#remove(nameOf(held));
        return settlement;
      }) ?? send();
    if (!("then" in sent)) return sent;
    return sent.catch((error) => {
      const pending = held.ttlMs !== 0;
      if (!isUnavailable(error) || (pending && !this.#add(held, async () => send()))) throw error;
      for (const part of unanswered.parts)
        part.decision = createFailOpen(part.policy, part.key, 0, 0);
      return { ...unanswered.decide(), settled: false, pending };
    });
  }

  #add(held: Held, send: Unsent["send"]): boolean {
    const name = nameOf(held);
    if (this.#unsent.has(name)) return true;
    const { clock, maxBytes = MAX_BYTES } = this.#options;
    const bytes = toRequestList(requestsOf(held)).reduce(
      (sum, request) => sum + bytesOf(request),
      0,
    );
    if (this.#isClosed || this.#bytes + bytes > maxBytes) return false;
    const untilUs = clock.now() + 1_000 * (held.ttlMs || DEFAULT_TTL_MS);
    this.#unsent.set(name, { send, untilUs, bytes });
    this.#bytes += bytes;
    this.#cancel ??= this.#plan();
    return true;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel?.();
    await this.#round();
    if (this.#unsent.size > 0) this.#options.warn(LOST);
  }

  #plan(): () => void {
    return this.#options.timer.after(PAUSE_MS, async () => {
      await this.#round();
      this.#cancel = this.#unsent.size > 0 && !this.#isClosed ? this.#plan() : undefined;
    });
  }

  async #round(): Promise<void> {
    const all = [...this.#unsent];
    for (let first = 0; first < all.length; first += BATCH) {
      const ended = await Promise.all(
        all.slice(first, first + BATCH).map((entry) => this.#send(...entry)),
      );
      if (!ended.includes(true)) return;
    }
  }

  /** Returns whether the settlement is over. If not, it moves to the end: other servers of a Cluster may answer. */
  async #send(name: string, unsent: Unsent): Promise<boolean> {
    const isLate = this.#options.clock.now() >= unsent.untilUs;
    if (isLate) this.#options.warn(LOST);
    const isOver =
      isLate ||
      (await unsent.send().then(
        () => true,
        (error) => !isUnavailable(error),
      ));
    if (isOver) this.#remove(name);
    else if (this.#unsent.delete(name)) this.#unsent.set(name, unsent);
    return isOver;
  }

  #remove(name: string): void {
    this.#bytes -= this.#unsent.get(name)?.bytes ?? 0;
    this.#unsent.delete(name);
  }
}

/** The caller chooses the length of all strings, also of units that no limit has. */
function bytesOf({ policy, key, cost, plan, limits }: CheckRequest): number {
  const { length } = JSON.stringify([policy, key, cost, plan, limits]);
  return REQUEST_BYTES + 4 * length + LIMIT_BYTES * (limits?.length ?? 0);
}

/** An id is unique only for its policy and key. */
function nameOf(held: Held): string {
  const requests = toRequestList(requestsOf(held));
  return JSON.stringify([held.id, requests.map(({ policy, key }) => [policy, key])]);
}
