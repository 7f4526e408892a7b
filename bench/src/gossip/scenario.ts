// The scenario for five nodes with gossip: hot users above their limit, a partition of two nodes against three, and a
// node that is killed and restarts.

import type { Buckets } from "../traffic/ideal.ts";

/** The event at the start of a phase. Its effect lasts for the phase. */
export type Event = "cut" | "heal" | "kill" | "start" | undefined;

/** A section of the timeline. */
export interface Phase {
  readonly name: string;
  readonly seconds: number;
  readonly begins: Event;
}

/** One run. */
export interface Scenario {
  readonly intervalMs: number;
  readonly partition: "full" | "share";
  readonly phases: readonly Phase[];
  readonly seed: number;
}

export const NODES = 5;
export const PER_SECOND = 15_000;
/** 50 hot users with 300 requests per second each, over all nodes. */
export const USERS: Buckets = { keys: 50, capacity: 100, refillPerSecond: 100 };
/** Indexes of the nodes behind the partition, and of the killed one. */
export const CUT_OFF: readonly number[] = [0, 1];
export const KILLED = 4;

const SECONDS = [5, 20, 20, 15, 12, 13];
const SECONDS_QUICK = [3, 5, 8, 6, 3, 4];

/** Returns the runs: each interval with each setting of `partition`. */
export function scenariosOf(quick: boolean): readonly Scenario[] {
  const phases = phasesOf(quick);
  return [100, 1_000].flatMap((intervalMs) => {
    return (["full", "share"] as const).map((partition) => ({
      intervalMs,
      partition,
      phases,
      seed: 1,
    }));
  });
}

/** Returns the names and lengths of the phases. */
export function describePhases(phases: readonly Phase[]): string {
  return phases.map(({ name, seconds }) => `"${name}" for ${seconds} s`).join(", ");
}

function phasesOf(quick: boolean): readonly Phase[] {
  const [start, steady, apart, healed, killed, back] = quick ? SECONDS_QUICK : SECONDS;
  return [
    { name: "start", seconds: start!, begins: undefined },
    { name: "steady", seconds: steady!, begins: undefined },
    { name: "2 against 3", seconds: apart!, begins: "cut" },
    { name: "healed", seconds: healed!, begins: "heal" },
    { name: "one killed", seconds: killed!, begins: "kill" },
    { name: "started again", seconds: back!, begins: "start" },
  ];
}

/** Returns the length of a run, in milliseconds. */
export function durationOf(phases: readonly Phase[]): number {
  return phases.reduce((sum, { seconds }) => sum + 1_000 * seconds, 0);
}

/** Returns the start of each phase, and the end of the last, in milliseconds after the start. */
export function bordersOf(phases: readonly Phase[]): readonly number[] {
  const borders = [0];
  for (const { seconds } of phases) borders.push(borders.at(-1)! + 1_000 * seconds);
  return borders;
}
