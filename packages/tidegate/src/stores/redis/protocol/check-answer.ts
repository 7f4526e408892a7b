// Reads the script's answer to a check of plain limits (buckets and windows), and calculates its decision.
//
// The answer is the state of each limit, in a short form that lua/plain-checks.lua writes:
//   - The first number of a state is an instant. It is sent relative to now, and doubled.
//   - If the cost was taken, the very first number is raised by 1, and so is odd.
//   - A bucket without fractions of microseconds sends only its first number.
//   - A sliding window adds its wait, which does not follow from its numbers.
//   - A negated number is followed only by zeros, which are left out.
//
// So if a bucket's instant is 500 microseconds from now and the cost was taken, its whole answer is 1001.

import { hasSpans, isBucket, waitFor } from "../../../algorithms/dispatch.ts";
import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { createState, mapLimits } from "../../../algorithms/state/state.ts";
import { withLimits } from "../../../decisions/create-decision.ts";
import { type Decision, withCrossed } from "../../../decisions/decision.ts";
import { createHinted } from "../../../decisions/hinted-decision.ts";
import { MAX_WIDTH, type Policy } from "../../../policy/policy.ts";
import type { KeyNumbers } from "../../../ports/count-feed.ts";
import { type NumberReader, next, nextWait } from "../../part-answer.ts";
import { nowOf, readCrossed, readReplyPrefix } from "./answer.ts";
import type { PendingCheck } from "./command.ts";

/** Receives the numbers of each checked key in turn, so that a check allocates no state. Nothing may keep it. */
const state = { ...createState(new Float64Array(MAX_WIDTH), 0) };

/** By limit: the wait of a sliding window in the same answer. */
const windowWaitsUs = new Float64Array(MAX_LIMITS);

/** The state in the answer that readCheck() has read last. */
export const lastCheckedState: KeyNumbers = state;

/** Reads the next answer of a reply. */
export function readCheck(
  policy: Policy,
  key: string,
  { cost, isPeek }: PendingCheck,
  reply: NumberReader,
): Decision {
  const { blockedUs, held } = readReplyPrefix(reply);
  const taken = reply.numbers[reply.position]! % 2 !== 0;
  readShortState(policy, reply, taken);

  const limitWaitsUs = taken ? undefined : findWaits(policy, cost);
  const waitUs = limitWaitsUs === undefined ? 0 : Math.max(blockedUs, ...limitWaitsUs);
  if (!taken && waitUs === 0 && !isPeek) {
    throw new Error("the script denied a request within the limits");
  }

  const verdict = { cost, waitUs, taken, blockedUs, limitWaitsUs, source: "store" } as const;
  const decision = createHinted(policy, key, state, verdict, held);
  const crossed =
    policy.thresholds && readCrossed({ policy, key, cost: taken ? cost : 0 }, state, reply);
  return isPeek ? withLimits(decision, policy, state) : withCrossed(decision, crossed);
}

/** The wait of any other limit follows from its state, by the same arithmetic as in memory. */
function findWaits({ limits }: Policy, cost: number): number[] {
  return mapLimits(limits, state, (limit, limitState) =>
    hasSpans(limit) ? windowWaitsUs[limitState.index]! : waitFor(limit, limitState, cost),
  );
}

/** Fills `state` and `windowWaitsUs` from the reply. */
function readShortState({ limits }: Policy, reply: NumberReader, isTaken: boolean): void {
  const { numbers } = state;
  const now = nowOf(reply);
  state.now = now;

  let start = 0;
  for (let index = 0; index < limits.length; index += 1) {
    const limit = limits[index]!;
    const takenBit = isTaken && start === 0 ? 1 : 0;
    numbers[start] = now + (next(reply) - takenBit) / 2;

    const end = start + limit.width;
    if (isBucket(limit) && limit.partUs === 0) {
      numbers[start + 1] = 0;
    } else {
      readNumbers(reply, start + 1, end);
    }
    if (hasSpans(limit)) windowWaitsUs[index] = nextWait(reply);
    start = end;
  }
}

/** Fills `state.numbers` from `start` to before `end`. A negated number ends the reading early. */
function readNumbers(reply: NumberReader, start: number, end: number): void {
  const { numbers } = state;
  for (let index = start; index < end; index += 1) {
    const number = next(reply);
    numbers[index] = Math.abs(number);
    if (number < 0) {
      numbers.fill(0, index + 1, end);
      return;
    }
  }
}
