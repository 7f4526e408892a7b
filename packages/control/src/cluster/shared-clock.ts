// The clock by which all nodes end blocks and overrides, even if the clock of one is wrong. It is that of Redis, or
// else the one that most peers have. Among equally many, the clock that has gone longest without a jump wins.
//
// A wall clock can jump, but Timers.now() cannot. So each wall clock is kept as its distance from Timers.now():
// a clock that shows 12:00:05 when now() is 5,000 has its zero at 12:00:00. A jump of the clock moves its zero.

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

/** Redis reports no age. Its clock counts as the oldest, so that it wins every tie. */
const AGE_OF_REDIS = Number.POSITIVE_INFINITY;

type ClockTimers = Pick<Timers, "now" | "timestamp">;

export class SharedClock {
  readonly #timers: ClockTimers;
  #local: KnownClock;
  /** By the name of a peer, or "Redis". */
  readonly #remote = new Map<string, KnownClock>();
  /** The clock that won the vote; undefined if the local clock agrees with it. */
  #elected: KnownClock | undefined;
  #offsetMs = 0;

  constructor(timers: ClockTimers) {
    this.#timers = timers;
    const sample = sampleLocalClock(timers);
    this.#local = {
      zeroMs: estimateZero(0, sample),
      sinceMs: sample.readAtMs,
      readAtMs: sample.readAtMs,
    };
  }

  /** The shared clock minus this node's clock, as of the last call of nowMs() or record(). It reads no clock. */
  get offsetMs(): number {
    return this.#offsetMs;
  }

  /** Returns the shared time, in milliseconds since the epoch. Each call also updates `offsetMs`, and notices jumps. */
  nowMs(): number {
    return this.#readSharedTime();
  }

  /** Returns the wall clock of this machine, and for how long it has run without a jump. */
  own(): Required<ClockReading> {
    const { wallMs, readAtMs } = this.#readLocalClock();
    return { wallMs, clockAgeMs: readAtMs - this.#local.sinceMs };
  }

  /** Records the time in a reply of Redis or a peer. Returns how far this node is ahead of it; 0 if both agree. */
  record(
    name: string,
    { wallMs, clockAgeMs = AGE_OF_REDIS }: ClockReading,
    askedAtMs: number,
  ): number {
    // The local clock may have jumped since its last reading.
    this.#readLocalClock();
    const local = this.#local;

    const readAtMs = this.#timers.now();
    const previous = this.#remote.get(name) ?? local;
    const zeroMs = estimateZero(previous.zeroMs, { wallMs, askedAtMs, readAtMs });
    this.#remote.set(name, { zeroMs, sinceMs: readAtMs - clockAgeMs, readAtMs });
    this.#forgetSilentPeers(readAtMs);

    this.#elect();
    this.#readSharedTime();
    return agree(local, { zeroMs }) ? 0 : local.zeroMs - zeroMs;
  }

  /** Samples the wall clock of this machine. If it has jumped since the last sample, the vote is repeated. */
  #readLocalClock(): Sample {
    const sample = sampleLocalClock(this.#timers);
    const { readAtMs } = sample;
    const zeroMs = estimateZero(this.#local.zeroMs, sample);
    const hasJumped = !agree(this.#local, { zeroMs });
    const sinceMs = hasJumped ? readAtMs : this.#local.sinceMs;

    this.#local = { zeroMs, sinceMs, readAtMs };
    if (hasJumped) this.#elect();
    return sample;
  }

  /** Updates `offsetMs`, and returns the shared time. */
  #readSharedTime(): number {
    const { wallMs } = this.#readLocalClock();
    const nowMs = this.#elected ? Math.round(this.#elected.zeroMs + this.#timers.now()) : wallMs;
    this.#offsetMs = nowMs - wallMs;
    return nowMs;
  }

  #forgetSilentPeers(nowMs: number): void {
    for (const [peer, clock] of this.#remote) {
      if (nowMs - clock.readAtMs > VOTE_MS) this.#remote.delete(peer);
    }
  }

  #elect(): void {
    const winner = findMajority(this.#local, this.#remote.values());
    this.#elected = agree(winner, this.#local) ? undefined : winner;
  }
}

/** Each clock votes for all that agree with it. Redis has an infinite age, so it wins the tie with its one reader. */
function findMajority(local: KnownClock, remote: Iterable<KnownClock>): KnownClock {
  const oldestFirst = [local, ...remote].sort((a, b) => a.sinceMs - b.sinceMs);
  let winner = local;
  let maxVotes = 0;
  for (const clock of oldestFirst) {
    const votes = oldestFirst.filter((other) => agree(clock, other)).length;
    if (votes > maxVotes) {
      winner = clock;
      maxVotes = votes;
    }
  }
  return winner;
}

/** A wall clock showed `wallMs` at some moment between the two other times. */
interface Sample {
  readonly wallMs: number;
  readonly askedAtMs: number;
  readonly readAtMs: number;
}

function sampleLocalClock(timers: ClockTimers): Sample {
  const askedAtMs = timers.now();
  const wallMs = toMs(timers.timestamp());
  return { wallMs, askedAtMs, readAtMs: timers.now() };
}

/**
 * Corrects a clock's `zeroMs` if a sample clearly contradicts it. A clock that showed 9,000 between the times 1,000 and
 * 1,400 has its zero between 7,600 and 8,000. A previous estimate of 7,900 then stays, and one of 5,000 becomes 7,600.
 */
function estimateZero(previousMs: number, { wallMs, askedAtMs, readAtMs }: Sample): number {
  const earliestMs = wallMs - readAtMs;
  const latestMs = wallMs - askedAtMs;
  const nearestMs = Math.min(Math.max(previousMs, earliestMs), latestMs);
  return Math.abs(nearestMs - previousMs) > JITTER_MS ? nearestMs : previousMs;
}

function agree(a: Pick<KnownClock, "zeroMs">, b: Pick<KnownClock, "zeroMs">): boolean {
  return Math.abs(a.zeroMs - b.zeroMs) <= MAX_SKEW_MS;
}
