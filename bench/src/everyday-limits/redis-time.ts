// The processor time of a real Redis for the trace, under `hybrid` and under `central`. The clock is virtual.

import { isCounted } from "tidegate";
import type { ReplayedRequest } from "tidegate-simulator";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { cpuUsOf } from "../hybrid/redis-use.ts";
import { VirtualFleet } from "../hybrid/virtual-fleet.ts";
import { count } from "../report/figures.ts";
import type { Section } from "../report/section.ts";
import { QUARTER_HOUR } from "./policies.ts";
import { MINUTE_MS, NODES, readTrace, UPTIME_MINUTES } from "./traffic.ts";

/** One window of the limit. */
const TRAFFIC_MS = 15 * MINUTE_MS;
/** The fleets take turns of this length, so that a slow moment of the machine affects all of them. */
const TURN_MS = 30_000;
/** Redis answers only between two steps of the clock, so a step must be far shorter than the timeout. */
const MAX_STEP_MS = 100;

const CENTRAL = "central";
const WITHOUT_ANNOUNCEMENTS = "hybrid, without the announcements";
const WITH_ANNOUNCEMENTS = "hybrid, with the announcements";

export async function measureRedisTime(): Promise<Section> {
  const requests = readTrace("nasa", TRAFFIC_MS);
  const central = await Replay.start("central", requests);
  const hybrid = await Replay.start("hybrid", requests);
  const idle = await Replay.start("hybrid", []);
  const replays = [central, hybrid, idle];

  try {
    for (let endMs = TURN_MS; endMs <= TRAFFIC_MS; endMs += TURN_MS) {
      for (const replay of replays) await replay.runUntil(endMs);
    }
  } finally {
    await Promise.all(replays.map((replay) => replay.stop()));
  }

  const cpuUs = {
    [CENTRAL]: central.cpuUs,
    [WITHOUT_ANNOUNCEMENTS]: hybrid.cpuUs - idle.cpuUs,
    [WITH_ANNOUNCEMENTS]: hybrid.cpuUs,
  };
  return {
    title: "The trace on a real Redis",
    how:
      "Redis' processor time for each request. Less is better. The trace runs in virtual time at " +
      `${count(requests.length / (TRAFFIC_MS / 1_000))} requests a second, under a limit of ` +
      `${QUARTER_HOUR.name}, on ${NODES} nodes that have run for ${UPTIME_MINUTES} minutes. Each node also ` +
      "announces itself to Redis once a second, which matters with so little traffic. The middle row " +
      "subtracts the time that Redis needs for those announcements.",
    valuesTitle: "Redis CPU per request",
    measurements: Object.entries(cpuUs).map(([contender, us]) => {
      return { contender, unit: "µs", values: [us / requests.length] };
    }),
    comparator: CENTRAL,
  };
}

/** Sends requests to a fleet that has a Redis of its own. */
class Replay {
  /** Processor time of Redis since the start of the traffic. */
  cpuUs = 0;
  readonly #redis: RedisServer;
  readonly #requests: readonly ReplayedRequest[];
  readonly #fleet = new VirtualFleet();
  readonly #random = createSeededRandom(2);
  /** The traffic starts at 0. */
  #nowMs = -UPTIME_MINUTES * MINUTE_MS;
  #degraded = 0;

  private constructor(redis: RedisServer, requests: readonly ReplayedRequest[]) {
    this.#redis = redis;
    this.#requests = requests;
  }

  /** Starts the nodes, and lets their uptime pass. */
  static async start(coordination: "central" | "hybrid", requests: readonly ReplayedRequest[]) {
    // Redis' housekeeping follows the real clock, so keep it out of the measurement as far as possible.
    const redis = await startRedis({ args: ["--hz", "1"] });
    const replay = new Replay(redis, requests);

    const policy = { coordination, limits: QUARTER_HOUR.limits, timeout: "1s" };
    for (let node = 0; node < NODES; node += 1) await replay.#fleet.addNode(redis, policy);
    await replay.#fleet.verify(coordination);
    await replay.#advanceTo(0);
    return replay;
  }

  /** Sends the requests that are due before `endMs`. */
  async runUntil(endMs: number): Promise<void> {
    const due = this.#requests.filter(({ atMs }) => atMs >= this.#nowMs && atMs < endMs);
    const cpuBefore = await cpuUsOf(this.#redis.client);

    for (const { atMs, key } of due) {
      await this.#advanceTo(atMs);
      await this.#send(key);
    }
    await this.#advanceTo(endMs);

    this.cpuUs += (await cpuUsOf(this.#redis.client)) - cpuBefore;
    if (this.#degraded > 0) throw new Error("Redis did not answer in time");
  }

  async stop(): Promise<void> {
    this.#fleet.disconnect();
    await this.#redis.stop();
  }

  async #send(key: string): Promise<void> {
    const node = this.#fleet.nodes[this.#random.below(NODES)]!;
    // A check may wait for a timer of the virtual clock, so awaiting it here could hang.
    void node.check({ policy: "api", key }).then((decision) => {
      if (!isCounted(decision)) this.#degraded += 1;
    });
    await this.#fleet.advance(0);
  }

  async #advanceTo(ms: number): Promise<void> {
    while (this.#nowMs < ms) {
      const stepMs = Math.min(ms - this.#nowMs, MAX_STEP_MS);
      await this.#fleet.advance(stepMs);
      this.#nowMs += stepMs;
    }
  }
}
