// The auditor of the soak. It runs one event after the other under traffic, such as a kill or a failover; each has a
// round of its own. Afterwards it compares what the callers have counted with `usage` on every node. A round has "sum"
// keys, which never run out and whose counts carry over, and a new "small" key, which runs out and must not exceed its
// limit by more than accounts.ts allows.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { monotonicMs } from "../faults/orders.ts";
import {
  type Disturbance,
  findCreditExcess,
  findExcess,
  type KeyAccount,
  rangeOf,
} from "./accounts.ts";
import {
  AUDITED,
  CREDIT_BUCKET,
  LARGE_LIMIT,
  type Member,
  type Nodes,
  POSITIONS,
  SMALL_LIMIT,
  totalOf,
} from "./nodes.ts";
import { Round, Traffic } from "./traffic.ts";

/** The visits of the callers before and after each event. */
const VISITS = 100;

/** Something that happens to the nodes. Resolves when all of them run again. */
export type SoakEvent = () => Promise<Omit<Disturbance, "slowestMs"> | undefined>;

/** Sets the override of a key. Without `fields`, it removes the override. */
export async function changeOverride(
  admin: Member["admin"],
  { policy, key }: { policy: string; key: string },
  fields: object | undefined,
): Promise<void> {
  const change = (revision?: number) =>
    fields === undefined
      ? admin.call("DELETE", `/policies/${policy}/overrides`, { key })
      : admin.override({ key, ...fields, revision }, policy);
  await change().catch(async (error) => {
    // On a busy machine, the primary may time out, and may still store the change. So repeat that.
    assert.match(error.message, /^503 .*no answer within/);
    await eventually(async () => {
      const { revision } = await admin.overrides();
      // A removal that was stored after all finds no override any more.
      await change(revision).catch(({ message }) => assert.match(message, /^404 /));
    });
  });
}

export class Auditor {
  readonly traffic: Traffic;
  readonly totals = {
    /** The readings of a key on all nodes, and those that were equal to the callers' count. */
    audits: 0,
    exact: 0,
    /** The units that the callers counted, and those by which `usage` was lower or higher. */
    units: 0,
    below: 0,
    above: 0,
    /** The keys that ran out, and the most units that one of them got beyond its limit. */
    exhausted: 0,
    overshoot: 0,
    /** The keys that ran out under the policy with credit. */
    exhaustedOnCredit: 0,
  };
  readonly #nodes: Nodes;
  readonly #random: SeededRandom;
  /** The count of each key at its last audit, and the limit of its override. By "policy key". */
  readonly #bases = new Map<string, number>();
  readonly #overrides = new Map<string, number>();
  #rounds = 0;

  constructor(nodes: Nodes, random: SeededRandom) {
    this.#nodes = nodes;
    this.#random = random;
    this.traffic = new Traffic(nodes, random);
  }

  /** @throws AssertionError if a promise is broken. */
  async run(event: SoakEvent): Promise<void> {
    const { round } = this.traffic;
    await this.#awaitTraffic(round);
    const effects = await event();
    await this.#awaitTraffic(round);
    if (this.#nodes.store) await this.#awaitCredit(round);

    // New calls go to the next round, so this one can come to rest.
    this.#rounds += 1;
    this.traffic.round = new Round(this.#rounds);
    await eventually(() => assert.equal(round.busy, 0, "calls are in flight"));

    const disturbance = { ...effects, slowestMs: round.slowestMs };
    for (const policy of AUDITED) await this.#auditPolicy(round, policy, disturbance);

    if (this.#nodes.store) this.#auditCredit(round, disturbance);
    assert.deepEqual([...this.traffic.problems, ...this.#nodes.errors].slice(0, 5), []);
  }

  /** Gives a key in use another limit through any node, or removes that override. */
  readonly override: SoakEvent = async () => {
    const random = this.#random;
    const policy = random.pick(AUDITED);
    const key = random.pick(this.traffic.round.sumKeys);
    const { admin } = random.pick(this.#nodes.running);

    const name = `${policy} ${key}`;
    // Differs from the limit in the file and from those of earlier rounds, so a stale limit shows.
    const limit = 2 * LARGE_LIMIT + this.#rounds;
    const isRemoval = this.#overrides.delete(name);
    if (!isRemoval) this.#overrides.set(name, limit);

    await changeOverride(
      admin,
      { policy, key },
      isRemoval ? undefined : { limits: totalOf(limit) },
    );
    return undefined;
  };

  /**
   * Waits for more traffic. A node that gives only degraded answers would keep every bound, so each must allow requests
   * again.
   */
  async #awaitTraffic(round: Round): Promise<void> {
    const enough = round.finished + VISITS;
    const sinceMs = monotonicMs();
    const policyNodePairs = AUDITED.flatMap((policy) =>
      POSITIONS.map((position) => `${policy} ${position}`),
    );

    await eventually(() => {
      assert.ok(round.finished >= enough, "the traffic stands still");
      for (const name of policyNodePairs) {
        assert.ok(round.allowedMs.get(name)! > sinceMs, `policy and node ${name} allow nothing`);
      }
    });
  }

  /** A node that left every decision to the store would keep the bounds too. So each must give credit again. */
  async #awaitCredit(round: Round): Promise<void> {
    const sinceMs = monotonicMs();
    await eventually(() => {
      for (const position of POSITIONS) {
        const creditMs = round.creditMs.get(position) ?? 0;
        assert.ok(creditMs > sinceMs, `node ${position} gives no credit`);
      }
    });
  }

  async #auditPolicy(round: Round, policy: string, disturbance: Disturbance): Promise<void> {
    for (const key of round.sumKeys) await this.#audit(round, policy, key, disturbance);

    const small = await this.#audit(round, policy, round.smallKey, disturbance);
    const excess = findExcess(small.account, SMALL_LIMIT, disturbance);
    assert.equal(excess, undefined, `${policy} ${round.smallKey}: ${excess}`);
    if (small.used >= SMALL_LIMIT) this.totals.exhausted += 1;
    this.totals.overshoot = Math.max(this.totals.overshoot, small.counted - SMALL_LIMIT);
  }

  #auditCredit(round: Round, disturbance: Disturbance): void {
    const name = `credit ${round.smallKey}`;
    const bookings = round.bookings.get(name) ?? [];

    const excess = findCreditExcess(bookings, CREDIT_BUCKET, disturbance);
    assert.equal(excess, undefined, `${name}: ${excess}`);

    if (bookings.some(({ outcome }) => outcome === "denied")) this.totals.exhaustedOnCredit += 1;
  }

  /** Waits until no unit is held and all nodes agree. A count or a limit that stays wrong fails after a minute. */
  async #audit(round: Round, policy: string, key: string, disturbance: Disturbance) {
    const name = `${policy} ${key}`;
    const isSmall = key === round.smallKey;
    const account: KeyAccount = {
      coordination: this.#nodes.store ? "central" : "gossip",
      base: this.#bases.get(name) ?? 0,
      bookings: round.bookings.get(name) ?? [],
    };
    const { counted, min, max } = rangeOf(account, disturbance);
    const limit = isSmall ? SMALL_LIMIT : (this.#overrides.get(name) ?? this.#nodes.fileLimit);

    const read = async () => {
      const { running } = this.#nodes;
      const usages = await Promise.all(
        running.map(({ frontends }) => frontends[0]!.usage!({ policy, key })),
      );
      const shownLimits = usages.map(({ limits }) => limits[0]!);
      const { used } = shownLimits[0]!;
      const expected = `${min} to ${max} of ${limit} after ${JSON.stringify(disturbance)}`;
      const isInRange = min <= used && used <= max;
      const allAgree = shownLimits.every(
        (usage) => usage.used === used && usage.held === 0 && usage.limit === limit,
      );
      assert.ok(
        isInRange && allAgree,
        `${name}: the callers counted ${expected}, and the nodes show ${JSON.stringify(shownLimits)}`,
      );
      return used;
    };

    const used = await eventually(read, undefined, 100);
    if (!isSmall) this.#bases.set(name, used);

    const { totals } = this;
    totals.audits += 1;
    totals.exact += Number(used === counted);
    totals.units += counted - account.base;
    totals.below += Math.max(counted - used, 0);
    totals.above += Math.max(used - counted, 0);
    return { account, counted, used };
  }
}
