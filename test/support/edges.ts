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
import {
  BLOCKS_US,
  BORROW_RECEIPT_US,
  ID_TTL_US,
  LIST_RECEIPT_US,
  RESERVATION_US,
} from "./history-ttls.ts";
import type { StoreProtocol } from "./stores.ts";

/** All times for which a step asks to keep something. Those of reservations are drawn twice as often. */
const TTLS_US = [
  BORROW_RECEIPT_US,
  ID_TTL_US,
  RESERVATION_US,
  RESERVATION_US,
  LIST_RECEIPT_US,
  ...BLOCKS_US,
];
const RECORD_TTL_US_BY_ACT: Partial<Record<Act, number>> = {
  named: ID_TTL_US,
  reserve: RESERVATION_US,
  hold: RESERVATION_US,
};
/** A bucket may take a century to fill. Several such pauses would leave the range of exact numbers. */
const LONGEST_GAP_US = 400 * 86_400e6;

/** Returns no aim in half of the cases. Here and below, a value is listed several times to draw it more often. */
function aimArbitrary<const Kind>(...kinds: Kind[]) {
  const aim = fc.record({
    kind: fc.constantFrom(...kinds),
    // Its remainders make all choices of the aim. 720 numbers divide evenly among lists of most small lengths.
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
    const ttlUs = RECORD_TTL_US_BY_ACT[step.act];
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
    const windowsUs = policy.limits.map(({ windowUs }) => Math.ceil(windowUs));
    const windowUs = choose(windowsUs, pick);

    switch (kind) {
      case "reported":
        return this.#findEndOfReportedWaitUs(pick, policy, step) + offset;
      case "window":
        return endOfWindowUs(nowUs, windowUs) + offset;
      case "since":
        return this.#chooseSpanAfterRecentStepUs(pick, windowUs) + offset;
      case "beyond":
        return nowUs + chooseSpanBeyondUs(Math.max(...windowsUs), pick);
    }
  }

  /** Returns the instant that lies a window or a ttl after one of the last three steps. */
  #chooseSpanAfterRecentStepUs(pick: number, windowUs: number): number {
    // A clock that steps back by a window is an edge too.
    const windowSpansUs = [windowUs, windowUs, windowUs, 2 * windowUs, -windowUs];
    const spanUs = choose([...windowSpansUs, ...windowSpansUs, ...TTLS_US], pick);
    return choose(this.#instants.slice(0, 3), pick) + spanUs;
  }

  /** Returns the exact end of a wait that a peek reports: that for the step's cost, or for the reset of a limit. */
  #findEndOfReportedWaitUs(pick: number, policy: Policy, step: Step): number {
    const nowUs = this.#clock.now();
    const waitsMsAfter = (us: number) => this.#peekWaitsMsAt(nowUs + us, policy, step);

    const waits = [...waitsMsAfter(0).entries()].filter(([, ms]) => ms > 0);
    if (waits.length === 0) return nowUs;
    const [index, ms] = choose(waits, pick);

    // The wait is rounded up to milliseconds. The microsecond in which it drops shows by how much.
    const dropsAfterUs = findFirstUs((us) => waitsMsAfter(us)[index]! < ms);
    return nowUs + 1_000 * (ms - 1) + dropsAfterUs;
  }

  /** Returns the waits that a peek reports at another instant, and leaves the clock as it was. */
  #peekWaitsMsAt(atUs: number, policy: Policy, { key, cost }: Step): number[] {
    const nowUs = this.#clock.now();
    this.#clock.setUs(atUs);
    const { retryAfterMs, limits } = this.#peek(policy, key, cost);
    this.#clock.setUs(nowUs);
    return [retryAfterMs ?? 0, ...limits.map(({ resetAfterMs }) => resetAfterMs)];
  }

  /** Returns a cost at the edge of the units that are left of a limit, or of its whole size. */
  #aimCost(aim: Aims["cost"], policy: Policy, { key, cost }: Step["others"][number]): number {
    if (aim === undefined) return cost;

    const { limit, remaining } = choose(this.#peek(policy, key, 0).limits, aim.pick);
    const aimed = (aim.kind === "left" ? remaining : limit) + aim.offset;
    return Math.min(Math.max(aimed, 0), MAX_UNITS);
  }
}

function endOfWindowUs(nowUs: number, windowUs: number): number {
  return nowUs - (nowUs % windowUs) + windowUs;
}

/** Returns a time that is just longer than 1 to 2.75 windows. */
function chooseSpanBeyondUs(windowUs: number, pick: number): number {
  const factor = choose([1, 1.25, 1.5, 1.75, 2, 2.25, 2.5, 2.75], pick);
  return Math.ceil(factor * windowUs) + 1;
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
