// The clock by which all nodes end blocks and overrides, even if the clock of one is wrong. It is that of Redis, or
// else the one that most peers have. Among equally many, the clock that has gone longest without a jump wins.

import { toMs } from "../base/dates.ts";
import type { Timers } from "../base/timers.ts";
import type { ClockReading } from "./cluster.ts";

/** The clock of a machine. All times are those of Timers.now(), so a jump of this node's clock changes none. */
interface KnownClock {
  /** The wall clock's reading at the time 0. */
  readonly zeroMs: number;
  /** The time of its last jump, or of the node's start. */
  readonly sinceMs: number;
  readonly readAtMs: number;
}

/** Clocks that differ by no more than this count as equal. */
const MAX_SKEW_MS = 5_000;
/** Smaller movements are ignored, so that the shared clock does not wobble. */
const JITTER_MS = 100;
/** A peer that has been silent for this long, while others answered, has no vote. */
const VOTE_MS = 60_000;

export class SharedClock {
  /** The shared clock minus this node's clock, as of the last call of nowMs(). */
  offsetMs = 0;
  readonly #timers: Pick<Timers, "now" | "timestamp">;
  readonly #others = new Map<string, KnownClock>();
  #own: KnownClock | undefined;
  /** Undefined if the clock of this node is right. */
  #chosen: KnownClock | undefined;

  constructor(timers: Pick<Timers, "now" | "timestamp">) {
    this.#timers = timers;
    this.own();
  }

  /** Returns the shared time, in milliseconds since the epoch. */
  nowMs(): number {
    const { wallMs } = this.own();
    const nowMs = this.#chosen ? Math.round(this.#chosen.zeroMs + this.#timers.now()) : wallMs;
    this.offsetMs = nowMs - wallMs;
    return nowMs;
  }

  /** Reads the wall clock of this machine. */
  own(): Required<ClockReading> {
    const before = this.#own;
    const askedAtMs = this.#timers.now();
    const wallMs = toMs(this.#timers.timestamp());
    const readAtMs = this.#timers.now();
    const zeroMs = adjust(before?.zeroMs ?? 0, wallMs - readAtMs, wallMs - askedAtMs);
    const hasJumped = before === undefined || !areEqual(before, { zeroMs });
    this.#own = { zeroMs, sinceMs: hasJumped ? readAtMs : before.sinceMs, readAtMs };
    if (hasJumped) this.#choose();
    return { wallMs, clockAgeMs: readAtMs - this.#own.sinceMs };
  }

  /**
   * Records the time in an answer of Redis or a peer. Returns how far this node is ahead of it; 0 if both are equal.
   */
  record(name: string, { wallMs, clockAgeMs = Infinity }: ClockReading, askedAtMs: number): number {
    this.own();
    const ownReading = this.#own!;
    const readAtMs = this.#timers.now();
    const before = this.#others.get(name) ?? ownReading;
    const zeroMs = adjust(before.zeroMs, wallMs - readAtMs, wallMs - askedAtMs);
    this.#others.set(name, { zeroMs, sinceMs: readAtMs - clockAgeMs, readAtMs });
    for (const [other, clock] of this.#others)
      if (readAtMs - clock.readAtMs > VOTE_MS) this.#others.delete(other);
    this.#choose();
    this.nowMs();
    return areEqual(ownReading, { zeroMs }) ? 0 : ownReading.zeroMs - zeroMs;
  }

  #choose(): void {
    const ownReading = this.#own!;
    const all = [ownReading, ...this.#others.values()].sort((a, b) => a.sinceMs - b.sinceMs);
    const votes = all.map((clock) => all.filter((other) => areEqual(clock, other)).length);
    const best = all[votes.indexOf(Math.max(...votes))]!;
    this.#chosen = areEqual(best, ownReading) ? undefined : best;
  }
}

/** Moves a value into a range if it is clearly outside. A slow answer gives a wide range, and so changes nothing. */
function adjust(ms: number, minMs: number, maxMs: number): number {
  const nearest = Math.min(Math.max(ms, minMs), maxMs);
  return Math.abs(nearest - ms) > JITTER_MS ? nearest : ms;
}

function areEqual(a: Pick<KnownClock, "zeroMs">, b: Pick<KnownClock, "zeroMs">): boolean {
  return Math.abs(a.zeroMs - b.zeroMs) <= MAX_SKEW_MS;
}
