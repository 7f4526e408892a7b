// Random histories of starts, stops, crashes, partitions and resets on up to five nodes, over hours of virtual time.
// Histories with an even seed also have reloads, overrides and lists.
//
// A "count" is one key of one policy. The first limit of a policy refills nothing during a history, so a plain sum is
// the model. In the end every node must show that sum, except for units "at risk": those that a killed node may have
// neither delivered nor saved.
// @module-tag release

import assert from "node:assert/strict";
import { SEED } from "tidegate-test-support/seed";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { below, createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import {
  calendarWindow,
  fixedWindow,
  type Limit,
  slidingWindow,
  tokenBucket,
} from "../../../../src/index.ts";
import type { Random } from "../../../../src/ports/random.ts";
import { Cluster } from "../cluster.ts";
import { stop } from "../quota-cluster.ts";

const LIMIT = 1_000_000;
const month = calendarWindow({ limit: LIMIT, per: "month" });
const POLICIES = {
  month: { limits: [month] },
  shared: { limits: [month], partition: "share" as const },
  sliding: { limits: [slidingWindow({ limit: LIMIT, window: "30d" })] },
  // Not one unit returns within a history.
  bucket: { limits: [tokenBucket({ capacity: 3_000, refill: "1/7d" })] },
  two: {
    limits: [
      fixedWindow({ limit: LIMIT, window: "30d" }),
      tokenBucket({ capacity: 2 * LIMIT, refill: "1000/s" }),
    ],
  },
};
const KEYS = ["a", "b", "c"];
const COUNTS = Object.keys(POLICIES).flatMap((policy) => KEYS.map((key) => ({ policy, key })));
const EXTRA = tokenBucket({ name: "extra", capacity: LIMIT, refill: "1/m" });
const NODES = [0, 1, 2, 3, 4];
const TEN_MINUTES_US = 600_000_000;
const INTERVAL_MS = 5_000;
/** Long enough for counts to arrive and for a state transfer, and too short for registers to be compacted. */
const QUIET_MS = 14 * INTERVAL_MS;

/** A kind that is listed more often is drawn more often. */
const STEP_KINDS = [
  "ask",
  "ask",
  "ask",
  "pass",
  "pass",
  "start",
  "start",
  "stop",
  "replace",
  "split",
  "reset",
];

/** Takes random steps on a cluster, and keeps the counts that its nodes must end with. */
class History {
  readonly log: string[] = [];
  readonly cluster: Cluster;
  /** By count: the units in use, and how many of them a kill may have lost. */
  readonly used = COUNTS.map(() => ({ units: 0, atRisk: 0 }));
  readonly #random: Random;
  readonly #hasFeatures: boolean;
  readonly #files = new Map<number, string[]>();

  constructor(seed: number) {
    const random = createSeededRandom(seed);
    this.#random = random;
    this.#hasFeatures = seed % 2 === 0;
    const skews = NODES.map(() => below(random, 3) * TEN_MINUTES_US);
    const regions = this.#oneIn(4) ? 2 : 1;
    this.cluster = new Cluster({
      policies: POLICIES,
      nodes: 3,
      random,
      interval: `${INTERVAL_MS}ms`,
      maxMessageBytes: this.#oneIn(2) ? 1_024 : 1_000_000,
      region: (node) => `region-${node % regions}`,
      skewUs: (node) => skews[node]!,
    });
    Object.assign(this.cluster.weather, { loss: below(random, 2) * 0.05, repeats: 0.1 });
  }

  get running(): number[] {
    return NODES.filter((node) => this.cluster.nodes[node]?.isDown === false);
  }

  async step(): Promise<void> {
    const pick = <T>(list: readonly T[]) => list[below(this.#random, list.length)];
    const node = pick(this.running);
    const stoppedNode = pick(NODES.filter((other) => !this.running.includes(other)));
    const kind = pick(STEP_KINDS);
    this.log.push(`${kind} ${kind === "start" ? stoppedNode : node}`);

    if (kind === "start" && stoppedNode !== undefined) this.start(stoppedNode);
    if (kind === "pass") await this.#pass(pick([1, 1, 10, 40, 40, 200, 800])! * INTERVAL_MS);
    if (kind === "split") this.#togglePartition();

    // The other steps need a running node.
    if (node === undefined) return;
    if (this.#hasFeatures) await this.#reconfigureOrReserve(node);
    if (kind === "ask") await this.#ask(node);
    if (kind === "stop") await this.#stop(node);

    // The last two also need a peer, and no partition.
    if (this.cluster.weather.sides.length > 0 || this.running.length < 2) return;
    if (kind === "replace") await this.#replace(node);
    if (kind === "reset") await this.#reset(node);
  }

  start(node: number): void {
    this.cluster.members = [...new Set([...this.cluster.members, `node-${node}`])];
    this.cluster.start(node, this.#files.get(node));
  }

  /** Returns true once in so many calls, on average. */
  #oneIn(calls: number): boolean {
    return below(this.#random, calls) === 0;
  }

  /** Lets time pass, and then saves the file of each running node. */
  async #pass(ms: number): Promise<void> {
    this.log.push(`  ${ms / 1_000} s`);
    await this.cluster.pass(ms);
    for (const node of this.running) {
      this.#files.set(node, this.cluster.nodes[node]!.save());
      // Hours of telemetry would fill the memory.
      this.cluster.nodes[node]!.messages.length = 0;
    }
  }

  /** Changes one node alone, as in a rolling deploy. The first limit of each policy keeps its count. */
  async #reconfigureOrReserve(node: number): Promise<void> {
    const { limiter } = this.cluster.nodes[node]!;
    const index = below(this.#random, COUNTS.length);
    const { policy, key } = COUNTS[index]!;
    const options = POLICIES[policy as keyof typeof POLICIES];
    const [first, ...others] = options.limits as [Limit, ...Limit[]];
    const raised = "limit" in first ? { ...first, limit: 2 * LIMIT } : first;
    const limits = [raised as Limit, ...others, EXTRA];

    const kind = ["reload", "override", "block", "list", "none"][below(this.#random, 5)];
    this.log.push(`  ${kind} ${policy} ${key}`);
    if (kind === "reload") limiter.setPolicy(policy, { ...options, limits });
    if (kind === "override") limiter.setOverride(policy, key, { limits });
    if (kind === "block") limiter.setOverride(policy, key, { blocked: true });
    if (kind === "list") await this.#reserveList(node, index);
  }

  /** Reserves two units of this count and of one under another policy, and settles one unit of each. */
  async #reserveList(node: number, index: number): Promise<void> {
    const { limiter } = this.cluster.nodes[node]!;
    const listed = [index, (index + KEYS.length + 1) % COUNTS.length];
    const reservation = await limiter.reserve(listed.map((at) => ({ ...COUNTS[at]!, cost: 2 })));
    if (!reservation.allowed) return;

    await limiter.settle(reservation, [1, 1]);
    for (const at of listed) this.used[at]!.units += 1;
  }

  /** Returns the units taken of each count. */
  async #ask(node: number): Promise<number[]> {
    const taken: number[] = [];
    for (const [index, { policy, key }] of COUNTS.entries()) {
      const times = below(this.#random, 3);
      const cost = 1 + below(this.#random, 9);
      const units = await this.cluster.ask(node, policy, key, times, cost);
      const isRefunded = units > 1 && this.#oneIn(5);
      if (isRefunded) await this.cluster.nodes[node]!.limiter.refund({ policy, key, cost: 1 });
      taken.push(units - (isRefunded ? 1 : 0));
      this.used[index]!.units += taken[index]!;
    }
    return taken;
  }

  /** Ends a node at any moment. It stays a member, and keeps its file. */
  #stop(node: number): Promise<void> {
    return this.#oneIn(2) ? this.#close(node) : this.#kill(node);
  }

  async #close(node: number): Promise<void> {
    this.#files.set(node, await stop(this.cluster, node));
  }

  async #kill(node: number): Promise<void> {
    const { cluster } = this;
    await this.#pass(1.2 * INTERVAL_MS);
    if (this.#oneIn(3)) {
      // The node may be killed before it has delivered or saved these units.
      const taken = await this.#ask(node);
      for (const [index, units] of taken.entries()) this.used[index]!.atRisk += units;
      await cluster.pass(below(this.#random, 2 * INTERVAL_MS));
    }
    this.log.push("  killed");
    cluster.kill(node);
  }

  /** Ends a node whose counts others have. It may lose its file, and its place among the members. */
  async #replace(node: number): Promise<void> {
    await this.#pass(2 * QUIET_MS);
    await this.#stop(node);
    const losesFile = this.#oneIn(2);
    const leaves = this.#oneIn(2);
    this.log.push(`  loses its file: ${losesFile}, is no member: ${leaves}`);
    if (losesFile) this.#files.delete(node);
    if (leaves)
      this.cluster.members = this.cluster.members.filter((other) => other !== `node-${node}`);
    await this.#pass(QUIET_MS);
  }

  /** Resets a count whose units the running nodes have. */
  async #reset(node: number): Promise<void> {
    if (this.cluster.members.length > this.running.length) return;
    const index = below(this.#random, COUNTS.length);
    await this.#pass(2 * QUIET_MS);
    this.log.push(`  ${JSON.stringify(COUNTS[index])}`);
    await this.cluster.nodes[node]!.limiter.reset(COUNTS[index]!);
    this.used[index] = { units: 0, atRisk: 0 };
    await this.#pass(QUIET_MS);
  }

  /** Heals the partition, or starts one if there is none. */
  #togglePartition(): void {
    const { weather } = this.cluster;
    const side = NODES.filter(() => this.#oneIn(2));
    const sides = [side, NODES.filter((node) => !side.includes(node))];
    weather.sides =
      weather.sides.length > 0 ? [] : sides.map((nodes) => nodes.map((node) => `node-${node}`));
    this.log.push(`  ${JSON.stringify(weather.sides)}`);
  }
}

/** Heals the network, starts all nodes, lets them catch up, and removes their overrides. */
async function recover(history: History): Promise<void> {
  const { cluster } = history;
  cluster.weather.sides = [];
  for (const node of NODES) {
    if (!history.running.includes(node)) history.start(node);
  }
  await cluster.pass(6 * QUIET_MS);

  for (const { limiter } of cluster.nodes) {
    for (const { policy, key } of COUNTS) limiter.setOverride(policy, key, undefined);
  }
}

/** Returns the units of the first limit that each node shows as used. */
function usedByNode({ nodes }: Cluster, count: { policy: string; key: string }): Promise<number[]> {
  return Promise.all(
    nodes.map(async ({ limiter }) => {
      const { limit, remaining } = (await limiter.peek({ ...count, cost: 0 })).limits[0]!;
      return limit - remaining;
    }),
  );
}

for (let number = 0; number < sized(60, 4); number += 1) {
  test(`history ${number + 1}: all nodes end with the exact counts`, async () => {
    const history = new History(SEED + number);
    for (let step = 0; step < 60; step += 1) await history.step();
    await recover(history);

    for (const [index, count] of COUNTS.entries()) {
      const { units, atRisk } = history.used[index]!;
      const shown = await usedByNode(history.cluster, count);

      const isRight = shown.every(
        (used) => used === shown[0] && used <= units && used >= units - atRisk,
      );
      const summary = `${JSON.stringify(count)}: ${shown}, of ${units} less ${atRisk}`;
      assert.ok(isRight, [summary, ...history.log].join("\n"));
    }
  });
}
