// Runs a race: the worker processes of a fleet make many concurrent calls to one store, chosen by a seed. Each worker
// has several lanes, which are loops with one action in flight. At even intervals a worker is killed in the middle of
// its calls, so that nobody knows whether the store has run them.

import assert from "node:assert/strict";
import { FLEET_SIZE, type Fleet, insist, Unanswered } from "./fleet.ts";
import { SEED } from "./seed.ts";
import { createSeededRandom, type SeededRandom } from "./seeded-random.ts";

/** One round of a race. */
export interface Round {
  readonly seed: number;
  /** Approximate number of calls. */
  readonly calls: number;
  /** Number of workers to kill while they have calls in flight. */
  readonly kills: number;
}

const KILLS = 3;
/** Kills come 0, 1 or 2 such steps after a worker's calls were sent, to hit them at different stages. */
const KILL_DELAY_STEP_US = 300;

/** Attempts to kill a worker with calls in flight, before a round fails. */
const MAX_ATTEMPTS = 100;

/**
 * Runs the rounds that `npm run explore -- races` asks for; by default one round of `calls` calls. Each round has
 * its own seed and begins with empty servers and new limiters. Prints the seed of a failed round.
 */
export async function runRounds(
  fleet: Fleet,
  calls: number,
  race: (round: Round) => Promise<void>,
): Promise<void> {
  const { TIDEGATE_RACES_CALLS, TIDEGATE_RACES_SECONDS } = process.env;
  const endMs = performance.now() + 1_000 * Number(TIDEGATE_RACES_SECONDS ?? 0);
  const size = Number(TIDEGATE_RACES_CALLS ?? calls);
  let seed = SEED;
  do {
    await fleet.clear();
    try {
      await race({ seed, calls: size, kills: KILLS });
    } catch (error) {
      // A test's own size may be below the minimum of --calls.
      const option = TIDEGATE_RACES_CALLS === undefined ? "" : ` --calls ${size}`;
      console.error(`The race that failed: npm run explore -- races --seed ${seed}${option}`);
      throw error;
    }
    seed += 1;
  } while (performance.now() < endMs);
}

/** Calls in flight per worker. Redis gets eight times as many. */
const LANES_EACH = 16;

/**
 * Repeats `act` in many concurrent lanes until the fleet has made all calls of the round. A lane belongs to the worker
 * at its `position`, and continues with its replacement. Any error of `act` but Unanswered ends the race.
 *
 * A worker may answer all its calls before the signal arrives. Such a kill does not count, and the race goes on until
 * enough kills have left calls unanswered.
 */
export async function race(
  fleet: Fleet,
  { seed, calls, kills }: Round,
  act: (random: SeededRandom, position: number) => Promise<void>,
): Promise<void> {
  const askedBefore = fleet.asked;
  const callsMade = () => fleet.asked - askedBefore;
  const firstKilled = createSeededRandom(seed).below(FLEET_SIZE);
  let attempts = 0;
  // The kills that left calls unanswered.
  let hits = 0;
  let isKilling = false;
  let failed = false;

  const killIfDue = async (position: number) => {
    // Kill one after the other, so that their replacements live for a while.
    const dueAtCalls = ((hits + 1) * calls) / (kills + 1);
    const isDue = hits < kills && callsMade() >= dueAtCalls;
    const isItsTurn = position === (firstKilled + attempts) % FLEET_SIZE;
    if (!isDue || isKilling || !isItsTurn) return;

    isKilling = true;
    const unanswered = await fleet.kill(position, (attempts % KILLS) * KILL_DELAY_STEP_US);
    if (unanswered > 0) hits += 1;
    attempts += 1;
    if (attempts === MAX_ATTEMPTS) failed = true;
    isKilling = false;
  };

  const lane = async (position: number, random: SeededRandom) => {
    while ((callsMade() < calls || hits < kills) && !failed) {
      try {
        const done = act(random, position);
        void killIfDue(position);
        await done;
      } catch (error) {
        if (!(error instanceof Unanswered)) failed = true;
        if (failed) throw error;
      }
    }
  };

  const lanes = Array.from({ length: FLEET_SIZE * LANES_EACH }, (_, index) => {
    // The golden ratio in 32 bits spreads the seeds of the lanes.
    const laneSeed = seed ^ Math.imul(index + 1, 0x9e3779b1);
    return lane(index % FLEET_SIZE, createSeededRandom(laneSeed));
  });

  const ended = await Promise.allSettled(lanes);
  await fleet.ready();

  for (const result of ended) if (result.status === "rejected") throw result.reason;
  assert.equal(hits, kills, "the killed processes had calls in flight");
}

/** How long a denial is stored if its key has held units. */
const DENIAL_TTL_MS = 1_000;

/**
 * Sends a request with an id to several workers at once, and retries on others if they are killed. All answers must be
 * equal, except for denials that may have expired: on a busy machine, a new worker can take that long to start.
 */
export async function askSeveral<T>(
  positions: readonly number[],
  ask: (position: number) => Promise<T>,
): Promise<T> {
  const startMs = performance.now();
  const answers = await Promise.all(positions.map((position) => insist(position, ask)));

  const mayHaveExpired = performance.now() - startMs >= DENIAL_TTL_MS;
  const isDenial = (answer: unknown) => Object(answer).allowed === false;
  const kept = mayHaveExpired ? answers.filter((answer) => !isDenial(answer)) : answers;
  for (const answer of kept) assert.deepEqual(answer, kept[0]);
  return kept[0] ?? answers[0]!;
}
