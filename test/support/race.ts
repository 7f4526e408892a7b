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
/** Kills come this long after a worker's calls were sent, in turn, to hit them at different stages. */
const KILL_DELAYS_US = [0, 300, 600];

/** Attempts to kill a worker with calls in flight, before a round fails. */
const MAX_ATTEMPTS = 100;

/**
 * Runs the rounds that `npm run explore -- races` asks for; by default one round of `calls` calls. Each round has
 * its own seed and begins with empty servers and new limiters. Prints the seed of a failed round.
 */
export async function runRounds(
  fleet: Fleet,
  calls: number,
  runRound: (round: Round) => Promise<void>,
): Promise<void> {
  const { TIDEGATE_RACES_CALLS, TIDEGATE_RACES_SECONDS } = process.env;
  const endMs = performance.now() + 1_000 * Number(TIDEGATE_RACES_SECONDS ?? 0);
  const size = Number(TIDEGATE_RACES_CALLS ?? calls);
  let seed = SEED;
  do {
    await fleet.clear();
    try {
      await runRound({ seed, calls: size, kills: KILLS });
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
 */
export async function race(
  fleet: Fleet,
  round: Round,
  act: (random: SeededRandom, position: number) => Promise<void>,
): Promise<void> {
  const askedBefore = fleet.asked;
  const callsMade = () => fleet.asked - askedBefore;
  const killer = new Killer(fleet, round);
  let hasFailed = false;

  const hasWorkLeft = () => callsMade() < round.calls || killer.hits < round.kills;
  const mustStop = () => hasFailed || killer.hasGivenUp;

  const lane = async (position: number, random: SeededRandom) => {
    while (hasWorkLeft() && !mustStop()) {
      try {
        const done = act(random, position);
        void killer.killIfDue(position, callsMade());
        await done;
      } catch (error) {
        if (!(error instanceof Unanswered)) hasFailed = true;
        if (mustStop()) throw error;
      }
    }
  };

  const lanes = Array.from({ length: FLEET_SIZE * LANES_EACH }, (_, index) => {
    // The golden ratio in 32 bits spreads the seeds of the lanes.
    const laneSeed = round.seed ^ Math.imul(index + 1, 0x9e3779b1);
    return lane(index % FLEET_SIZE, createSeededRandom(laneSeed));
  });

  const ended = await Promise.allSettled(lanes);
  await fleet.ready();

  for (const result of ended) if (result.status === "rejected") throw result.reason;
  assert.equal(killer.hits, round.kills, "the killed processes had calls in flight");
}

/**
 * Kills the workers in turn, at even intervals of a round. A worker may answer all its calls before the signal arrives.
 * Such an attempt is no hit, and the next worker is killed at once.
 */
class Killer {
  readonly #fleet: Fleet;
  readonly #round: Round;
  readonly #firstPosition: number;
  #attempts = 0;
  #hits = 0;
  #isKilling = false;

  constructor(fleet: Fleet, round: Round) {
    this.#fleet = fleet;
    this.#round = round;
    this.#firstPosition = createSeededRandom(round.seed).below(FLEET_SIZE);
  }

  /** The number of kills that left calls unanswered. */
  get hits(): number {
    return this.#hits;
  }

  get hasGivenUp(): boolean {
    return this.#attempts >= MAX_ATTEMPTS;
  }

  async killIfDue(position: number, callsMade: number): Promise<void> {
    const { calls, kills } = this.#round;
    const dueAtCalls = ((this.#hits + 1) * calls) / (kills + 1);
    const isDue = this.#hits < kills && callsMade >= dueAtCalls;
    const isItsTurn = position === (this.#firstPosition + this.#attempts) % FLEET_SIZE;
    if (!isDue || this.#isKilling || !isItsTurn) return;

    this.#isKilling = true;
    const delayUs = KILL_DELAYS_US[this.#attempts % KILL_DELAYS_US.length]!;
    const unanswered = await this.#fleet.kill(position, delayUs);
    if (unanswered > 0) this.#hits += 1;
    this.#attempts += 1;
    this.#isKilling = false;
  }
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
