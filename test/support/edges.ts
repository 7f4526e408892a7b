// Moves the steps of random histories to the edges: to the microsecond in which a window, a block or a record ends,
// and to the cost that just fits. Independent random numbers hardly ever hit them. An edge depends on the state of its
// key, so a step is only drawn with aims (see aims.ts), and an EdgeFinder resolves them while the history runs.

import type { Decision } from "tidegate";
import { MAX_UNITS } from "../../packages/tidegate/src/options/options.ts";
import type { Policy } from "../../packages/tidegate/src/policy/policy.ts";
import type { ManualClock } from "../../packages/tidegate/test/support/manual-clock.ts";
import type { Aims } from "./aims.ts";
import { fc } from "./fast-check.ts";
import type { Act, History, Step } from "./histories.ts";
import type { StoreProtocol } from "./stores.ts";

/** The times for which the steps keep receipts, ids and reservations, and the times of their blocks. */
const RECORD_SPANS_US = [4e6, 5e6, 10e6, 10e6, 60e6, 1e3, 1e4, 1e5, 1e6];
/** The ttl of the record that an act leaves. */
const RECORD_US: Partial<Record<Act, number>> = { named: 5e6, reserve: 10e6, hold: 10e6 };
/** A bucket may take a century to fill. Several such pauses would leave the range of exact numbers. */
const LONGEST_GAP_US = 400 * 86_400e6;

/** Returns no aim in half of the cases. Here and below, a value is listed several times to draw it more often. */
function aimArbitrary<const Kind>(...kinds: Kind[]) {
  const aim = fc.record({
    kind: fc.constantFrom(...kinds),
    // 720 numbers divide evenly among lists of most small lengths.
    pick: fc.nat(719),
    offset: fc.constantFrom(0, 0, 1, -1),
  });
  return fc.oneof(fc.constant(undefined), aim);
}

const aimsArbitrary: fc.Arbitrary<Aims> = fc.record({
  time: aimArbitrary("reported", "reported", "reported", "window", "since", "since", "beyond"),
  retry: aimArbitrary("end"),
  cost: aimArbitrary("left", "left", "left", "size"),
  others: aimArbitrary("left"),
  peeks: fc.constantFrom(false, false, true),
});

/** Adds aims to the steps. The arbitraries of histories stay as they are, and so do their stored seeds. */
export function withEdges(histories: fc.Arbitrary<History>): fc.Arbitrary<History> {
  const aims = fc.array(aimsArbitrary, { minLength: 25, maxLength: 25 });
  return fc.tuple(histories, aims).map(([history, all]) => ({
    ...history,
    steps: history.steps.map((step, index) => ({ ...step, aims: all[index % all.length] })),
  }));
}

/** Leaves half of the histories as they are. They need a key that stays busy, and most edges lie after a pause. */
export function withSomeEdges(histories: fc.Arbitrary<History>): fc.Arbitrary<History> {
  return fc.oneof(histories, withEdges(histories));
}

/** Finds edges by peeks at the memory store, and moves the clock. */
export class EdgeFinder {
  readonly #history: History;
  readonly #store: StoreProtocol;
  readonly #clock: ManualClock;
  /** The instants of the steps so far, the latest first. */
  readonly #instants: number[];
  /** The latest step with an id, and the end of its record. */
  #recorded: { readonly step: Step; readonly endUs: number } | undefined;

  constructor(history: History, store: StoreProtocol, clock: ManualClock) {
    this.#history = history;
    this.#store = store;
    this.#clock = clock;
    this.#instants = [clock.now()];
  }

  /** Sets the clock to the instant of a step. Returns the step with the costs at which it aims. */
  goTo(drawn: Step): Step {
    const recorded = this.#recorded;
    const retry = drawn.aims?.retry;
    if (recorded !== undefined && retry !== undefined) {
      this.#recorded = undefined;
      this.#clock.setUs(recorded.endUs + retry.offset);
      return recorded.step;
    }

    const step = this.#aim(drawn);
    const ttlUs = RECORD_US[step.act];
    if (ttlUs !== undefined) this.#recorded = { step, endUs: this.#clock.now() + ttlUs };
    return step;
  }

  #aim(step: Step): Step {
    const { time, cost, others } = step.aims ?? {};
    const { policies, other } = this.#history;
    const policy = policies[step.policy]!;

    const nowUs = this.#clock.now();
    const gapUs = time === undefined ? step.gapUs : this.#findEdgeUs(time, policy, step) - nowUs;
    this.#clock.setUs(nowUs + (Math.abs(gapUs) > LONGEST_GAP_US ? step.gapUs : gapUs));
    this.#instants.unshift(this.#clock.now());

    return {
      ...step,
      cost: this.#aimCost(cost, policy, step),
      others: step.others.map((part) => ({ ...part, cost: this.#aimCost(others, other, part) })),
    };
  }

  #peek(policy: Policy, key: string, cost: number) {
    return this.#store.peek({ policy, key, cost }) as Required<Decision>;
  }

  #findEdgeUs(
    { kind, pick, offset }: NonNullable<Aims["time"]>,
    policy: Policy,
    step: Step,
  ): number {
    const nowUs = this.#clock.now();
    const windows = policy.limits.map(({ windowUs }) => Math.ceil(windowUs));
    const windowUs = choose(windows, pick);

    switch (kind) {
      case "reported":
        return this.#findReportedEdgeUs(pick, policy, step) + offset;
      case "window":
        return nowUs - (nowUs % windowUs) + windowUs + offset;
      case "since": {
        // A clock that steps back by a window is an edge too.
        const windowSpans = [windowUs, windowUs, windowUs, 2 * windowUs, -windowUs];
        const spanUs = choose([...windowSpans, ...windowSpans, ...RECORD_SPANS_US], pick);
        return choose(this.#instants.slice(0, 3), pick) + spanUs + offset;
      }
      case "beyond": {
        // From 1 to 2.75 times the longest window.
        const factor = 1 + (pick % 8) / 4;
        return nowUs + Math.ceil(factor * Math.max(...windows)) + 1;
      }
    }
  }

  /** Returns the exact end of the wait for the step's cost, or that of a limit's count. */
  #findReportedEdgeUs(pick: number, policy: Policy, { key, cost }: Step): number {
    const nowUs = this.#clock.now();
    const waitsAfter = (us: number) => {
      this.#clock.setUs(nowUs + us);
      const { retryAfterMs, limits } = this.#peek(policy, key, cost);
      return [retryAfterMs ?? 0, ...limits.map(({ resetAfterMs }) => resetAfterMs)];
    };

    const waits = [...waitsAfter(0).entries()].filter(([, ms]) => ms > 0);
    if (waits.length === 0) return nowUs;
    const [index, ms] = choose(waits, pick);

    // The wait is rounded up to milliseconds. The microsecond in which it drops shows by how much.
    const dropsAfterUs = findFirstUs((us) => waitsAfter(us)[index]! < ms);
    return nowUs + 1_000 * (ms - 1) + dropsAfterUs;
  }

  #aimCost(aim: Aims["cost"], policy: Policy, { key, cost }: Step["others"][number]): number {
    if (aim === undefined) return cost;

    const { limit, remaining } = choose(this.#peek(policy, key, 0).limits, aim.pick);
    const aimed = (aim.kind === "left" ? remaining : limit) + aim.offset;
    return Math.min(Math.max(aimed, 0), MAX_UNITS);
  }
}

/** Finds the first microsecond of a millisecond from which a condition holds, by a binary search. */
function findFirstUs(holdsAfter: (us: number) => boolean): number {
  let before = 0;
  let after = 1_000;
  while (after - before > 1) {
    const middle = (before + after) >> 1;
    if (holdsAfter(middle)) after = middle;
    else before = middle;
  }
  return after;
}

const choose = <Value>(values: readonly Value[], pick: number) => values[pick % values.length]!;
