// The units that a client has served or refunded without the service, and still owes it: signed sums, by key and by the
// time at which they were served. clients/README.md has the rules, which all clients follow.

import type { CheckRequest, Clock } from "tidegate";
import { createSystemId } from "tidegate/internal";
import { keyBody } from "../request-bodies.ts";
import { type Amounts, add, isRefund, isZero } from "./amounts.ts";

/**
 * Units are added up within slots of time, which are aligned with the clock so that none spans two periods of a quota.
 * If the backlog is full, it changes to the next longer slot.
 */
const SLOTS_MS = [1_000, 60_000, 900_000, 86_400_000];

const MAX_BYTES = 32 * 2 ** 20;
/** The memory of a sum, without the text of its request. */
const SUM_BYTES = 300;

const MAX_REPORT_SUMS = 256;
const MAX_REPORT_BYTES = 400_000;

interface Sum {
  /** JSON of the fields that choose its key and its limits, and of `reset`. */
  readonly request: string;
  readonly id: string | undefined;
  readonly amounts: Amounts;
  readonly servedAtMs: number;
}

/** Sums that no longer change, so that they can be sent again under the same id. */
export interface Report {
  readonly id: string;
  readonly sums: readonly Sum[];
  /** When it was first sent without an answer, so that the service may have counted it. */
  doubtfulSinceMs?: number;
}

export interface OwedUnits {
  readonly request: CheckRequest;
  readonly amounts: Amounts;
  /** Default: now. */
  readonly servedAtMs?: number;
  /** The id under which the service may know the same call. */
  readonly id?: string | undefined;
  /** Whether a refund stands for a reset. */
  readonly reset?: true;
}

export class Backlog {
  readonly #clock: Clock;
  #sums = new Map<string, Sum>();
  #bytes = 0;
  #slotIndex = 0;
  #report: Report | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#report === undefined && this.#sums.size === 0;
  }

  nowMs(): number {
    return this.#clock.now() / 1_000;
  }

  /** Returns false if there was no room for the units. */
  add({ request, amounts, servedAtMs = this.nowMs(), id, reset }: OwedUnits): boolean {
    if (isZero(amounts)) return true;

    const sum = {
      request: JSON.stringify({ ...keyBody(request), reset }),
      id,
      amounts,
      servedAtMs,
    };
    while (!this.#insert(sum, MAX_BYTES)) {
      if (this.#slotIndex === SLOTS_MS.length - 1) return false;
      this.#lengthenSlots();
    }
    return true;
  }

  /** Returns the oldest sums. The result is the same until it is removed. */
  nextReport(): Report | undefined {
    if (this.#report !== undefined || this.#sums.size === 0) return this.#report;

    const sums: Sum[] = [];
    let bytes = 0;
    for (const [name, sum] of this.#sums) {
      bytes += bytesOf(sum);
      const isFull = sums.length === MAX_REPORT_SUMS || bytes > MAX_REPORT_BYTES;
      if (isFull && sums.length > 0) break;

      sums.push(sum);
      this.#sums.delete(name);
      this.#bytes -= bytesOf(sum);
    }
    if (this.#sums.size === 0) this.#slotIndex = 0;

    this.#report = { id: createSystemId(), sums };
    return this.#report;
  }

  remove(report: Report): void {
    if (this.#report === report) this.#report = undefined;
  }

  /** Returns the body of the call `report`, with the ages as of now. */
  bodyOf({ id, sums }: Report): object {
    const nowMs = this.nowMs();
    return {
      id,
      sums: sums.map(({ request, id, amounts, servedAtMs }) => ({
        ...JSON.parse(request),
        id,
        cost: amounts.cost,
        costByUnit: Object.fromEntries(amounts.costByUnit),
        ageMs: Math.max(Math.round(nowMs - servedAtMs), 0),
      })),
    };
  }

  #insert(sum: Sum, maxBytes: number): boolean {
    // Refunds stay apart, because they need a permission of their own. A repeated call with an id counts once.
    const hasId = sum.id !== undefined;
    const slot = hasId
      ? JSON.stringify(sum.id)
      : Math.floor(sum.servedAtMs / SLOTS_MS[this.#slotIndex]!);
    const name = `${slot} ${isRefund(sum.amounts)} ${sum.request}`;

    const earlier = this.#sums.get(name);
    if (earlier !== undefined) {
      if (hasId) return true;
      // The service refunds no more than it has, so a refund moves behind the units that it may concern.
      if (isRefund(sum.amounts)) this.#sums.delete(name);
      this.#sums.set(name, { ...earlier, amounts: add(earlier.amounts, sum.amounts) });
      return true;
    }
    if (this.#bytes + bytesOf(sum) > maxBytes) return false;

    this.#sums.set(name, sum);
    this.#bytes += bytesOf(sum);
    return true;
  }

  #lengthenSlots(): void {
    const sums = this.#sums.values();
    this.#sums = new Map();
    this.#bytes = 0;
    this.#slotIndex += 1;
    for (const sum of sums) this.#insert(sum, Number.POSITIVE_INFINITY);
  }
}

/** This also bounds the size of its JSON, in which a character takes up to three bytes. */
function bytesOf({ request, id = "", amounts }: Sum): number {
  return SUM_BYTES + 3 * request.length + 6 * id.length + 100 * amounts.costByUnit.size;
}
