// The date by which all nodes end blocks and overrides, even if the clock of one is wrong. It is that of Redis, or else
// the one that most peers have. Among equally many, the date that has gone longest without a jump wins.

import { toMs } from "../../base/dates.ts";
import type { Timers } from "../../base/timers.ts";
import type { DateReading } from "./cluster.ts";

/** The date of a machine. All times are those of Timers.now(), so a jump of this node's date changes none. */
interface KnownDate {
  /** The date at the time 0. */
  readonly zeroMs: number;
  /** The time of its last jump, or of the node's start. */
  readonly sinceMs: number;
  readonly readAtMs: number;
}

/** Dates that differ by no more count as equal. */
const MAX_SKEW_MS = 5_000;
/** Smaller movements are ignored, so that the shared date does not wobble. */
const JITTER_MS = 100;
/** A peer that has been silent for this long, while others answered, has no vote. */
const VOTE_MS = 60_000;

export class SharedDate {
  /** The shared date less that of this node, as of the last call of nowMs(). */
  offsetMs = 0;
  readonly #timers: Pick<Timers, "now" | "timestamp">;
  readonly #others = new Map<string, KnownDate>();
  #own: KnownDate | undefined;
  /** Undefined if the date of this node is right. */
  #chosen: KnownDate | undefined;

  constructor(timers: Pick<Timers, "now" | "timestamp">) {
    this.#timers = timers;
    this.own();
  }

  /** Returns the shared date, in milliseconds since the epoch. */
  nowMs(): number {
    const { dateMs } = this.own();
    const nowMs = this.#chosen ? Math.round(this.#chosen.zeroMs + this.#timers.now()) : dateMs;
    this.offsetMs = nowMs - dateMs;
    return nowMs;
  }

  /** Returns the date of this machine. */
  own(): Required<DateReading> {
    const before = this.#own;
    const askedAtMs = this.#timers.now();
    const dateMs = toMs(this.#timers.timestamp());
    const readAtMs = this.#timers.now();
    const zeroMs = adjust(before?.zeroMs ?? 0, dateMs - readAtMs, dateMs - askedAtMs);
    const hasJumped = before === undefined || !areEqual(before, { zeroMs });
    this.#own = { zeroMs, sinceMs: hasJumped ? readAtMs : before.sinceMs, readAtMs };
    if (hasJumped) this.#choose();
    return { dateMs, dateAgeMs: readAtMs - this.#own.sinceMs };
  }

  /** Notes the date in an answer of Redis or a peer. Returns how far this node is ahead of it; 0 if both are equal. */
  note(name: string, { dateMs, dateAgeMs = Infinity }: DateReading, askedAtMs: number): number {
    this.own();
    const own = this.#own!;
    const readAtMs = this.#timers.now();
    const before = this.#others.get(name) ?? own;
    const zeroMs = adjust(before.zeroMs, dateMs - readAtMs, dateMs - askedAtMs);
    this.#others.set(name, { zeroMs, sinceMs: readAtMs - dateAgeMs, readAtMs });
    for (const [other, date] of this.#others)
      if (readAtMs - date.readAtMs > VOTE_MS) this.#others.delete(other);
    this.#choose();
    this.nowMs();
    return areEqual(own, { zeroMs }) ? 0 : own.zeroMs - zeroMs;
  }

  #choose(): void {
    const own = this.#own!;
    const all = [own, ...this.#others.values()].sort((a, b) => a.sinceMs - b.sinceMs);
    const votes = all.map((date) => all.filter((other) => areEqual(date, other)).length);
    const best = all[votes.indexOf(Math.max(...votes))]!;
    this.#chosen = areEqual(best, own) ? undefined : best;
  }
}

/** Moves a value into a range if it is clearly outside. A slow answer gives a wide range, and so changes nothing. */
function adjust(ms: number, leastMs: number, mostMs: number): number {
  const nearest = Math.min(Math.max(ms, leastMs), mostMs);
  return Math.abs(nearest - ms) > JITTER_MS ? nearest : ms;
}

function areEqual(a: Pick<KnownDate, "zeroMs">, b: Pick<KnownDate, "zeroMs">): boolean {
  return Math.abs(a.zeroMs - b.zeroMs) <= MAX_SKEW_MS;
}
