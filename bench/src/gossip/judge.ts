// Compares a run with the ideal limiter, phase by phase.

import { allowedByIdeal } from "../traffic/ideal.ts";
import { bordersOf, boundWhileCut, type Scenario, USERS } from "./scenario.ts";

/** Requests to one node and its decisions, in order of time. Unanswered requests are left out. */
export interface Answers {
  /** Microseconds after the start. */
  readonly askedUs: Uint32Array;
  readonly keys: Uint32Array;
  /** 1 if allowed. */
  readonly allowed: Uint8Array;
}

/** Gossip traffic of one phase. */
export interface PhaseTraffic {
  /** Bytes sent per node and second, on average. */
  readonly bytesPerSecond: number;
  readonly messagesPerSecond: number;
  /** Processor time of a node in per cent of one core; NaN if not measured. */
  readonly cpu: number;
  /** Milliseconds from the start of the phase until all nodes see each other; NaN if they need not. */
  readonly allSeenMs: number;
}

/** The raw results of a run. */
export interface Run {
  readonly answers: readonly Answers[];
  readonly traffic: readonly PhaseTraffic[];
}

/** Results of one phase. */
export interface PhaseResult extends PhaseTraffic {
  readonly name: string;
  readonly requestsPerSecond: number;
  readonly ratio: number;
  /** Highest ratio of allowed to ideal units in one second. */
  readonly worstSecond: number;
  /** Units beyond the ideal of the key that exceeds it most. */
  readonly maxOver: number;
  /** Highest ratio of a key's units to the documented bound of a partition; NaN in other phases. */
  readonly ofBound: number;
  /** Milliseconds until the start of the first second whose ratio is within 2 %; NaN in phases without an event. */
  readonly backMs: number;
}

/** Length of a bin. */
const BIN_MS = 100;
const BINS_PER_SECOND = 1_000 / BIN_MS;
const NEAR = 0.02;

/** Units by bin and key. */
class Units {
  readonly #units: Uint32Array;

  constructor(durationMs: number) {
    this.#units = new Uint32Array(Math.ceil(durationMs / BIN_MS) * USERS.keys);
  }

  add(key: number, atUs: number): void {
    const place = Math.floor(atUs / (1_000 * BIN_MS)) * USERS.keys + key;
    if (place < this.#units.length) this.#units[place]! += 1;
  }

  /** Returns the units from one bin up to another (excluded), of one key or of all. */
  sum(from: number, to: number, key?: number): number {
    let sum = 0;
    for (let bin = from; bin < to; bin += 1) {
      const at = bin * USERS.keys;
      if (key !== undefined) sum += this.#units[at + key]!;
      else for (let each = 0; each < USERS.keys; each += 1) sum += this.#units[at + each]!;
    }
    return sum;
  }
}

/** Calculates the results of each phase. */
export function judgeRun(scenario: Scenario, { answers, traffic }: Run): readonly PhaseResult[] {
  const borders = bordersOf(scenario.phases);
  const durationMs = borders.at(-1)!;
  const ideal = new Units(durationMs);
  const allowed = new Units(durationMs);
  const asked = new Units(durationMs);
  allowedByIdeal(USERS, answers, (key, atUs) => ideal.add(key, atUs));
  for (const node of answers) {
    node.askedUs.forEach((atUs, index) => {
      asked.add(node.keys[index]!, atUs);
      if (node.allowed[index] === 1) allowed.add(node.keys[index]!, atUs);
    });
  }
  return scenario.phases.map(({ name, seconds, begins }, phase) => {
    const from = borders[phase]! / BIN_MS;
    const to = borders[phase + 1]! / BIN_MS;
    const ratioOf = (begin: number, end: number) => {
      return allowed.sum(begin, end) / ideal.sum(begin, end);
    };
    const keys = Array.from({ length: USERS.keys }, (_, key) => key);
    const bound = begins === "cut" ? boundWhileCut(scenario, seconds) : Number.NaN;
    const starts = Array.from({ length: to - from - BINS_PER_SECOND + 1 }, (_, bin) => from + bin);
    const whole = starts.filter((bin) => (bin - from) % BINS_PER_SECOND === 0);
    const back = starts.find((bin) => Math.abs(ratioOf(bin, bin + BINS_PER_SECOND) - 1) <= NEAR);
    return {
      ...traffic[phase]!,
      name,
      requestsPerSecond: asked.sum(from, to) / seconds,
      ratio: ratioOf(from, to),
      worstSecond: Math.max(...whole.map((bin) => ratioOf(bin, bin + BINS_PER_SECOND))),
      maxOver: Math.max(
        ...keys.map((key) => allowed.sum(from, to, key) - ideal.sum(from, to, key)),
      ),
      ofBound: Math.max(...keys.map((key) => allowed.sum(from, to, key))) / bound,
      backMs:
        begins === undefined || begins === "cut" || back === undefined
          ? Number.NaN
          : (back - from) * BIN_MS,
    };
  });
}
