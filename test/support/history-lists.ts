// Builds the store's commands for the steps of a random history (see histories.ts) that act on a list of parts.
// A step has few random fields, and more would invalidate the recorded seeds. So the variants of a command take turns,
// by the step's index in its history, and by the position of a part in its list.

import type { Policy } from "../../packages/tidegate/src/policy/policy.ts";
import type { Command, Part } from "../../packages/tidegate/src/ports/store.ts";
import type { Step } from "./histories.ts";
import { RESERVATION_US } from "./history-ttls.ts";

/** The policies of a history, as one side has parsed them. */
interface Policies {
  readonly policies: readonly Policy[];
  readonly other: Policy;
}

// Ids and costs vary little, so that some takes are retries.
const RESERVATION_IDS = ["p0", "p1"];
const MAX_RESERVED_COST = 2;
const RESERVED_COSTS = [2, 1, 0];

const WAITER_IDS = ["w0", "w1", "w2"];
const WAITED_US = [0, 250_000, 5_000_000];
const HEAD_STARTS_US = [250_000, 0];
const KEEP_US = [10_000_000, 20_000, 0, undefined];

/** Returns the value whose turn it is. After the last comes the first again. */
function byTurn<Value>(values: readonly Value[], turn: number): Value {
  return values[turn % values.length] as Value;
}

/** Returns the parts of a step's list. No two of them have the same policy and key. */
export function partsOf(side: Policies, { others, key, cost, policy }: Step): Part[] {
  const first: Part = { policy: side.policies[policy]!, key, cost };
  const drawn = [first, ...others.map((other) => ({ policy: side.other, ...other }))];
  const names = drawn.map((part) => `${part.policy.name}:${part.key}`);
  const parts = drawn.filter((_part, index) => names.indexOf(names[index]!) === index);

  // The longest lists also have the second key of the step's own policy.
  if (others.length === 2) parts.push({ ...first, key: key === "a" ? "b" : "a" });
  return parts;
}

/** Returns the parts of a step's list, and one for its unit "tokens", which costs one for each further part. */
function partsWithUnit(side: Policies, step: Step): Part[] {
  const policy = tokensPolicyOf(side.policies[step.policy]!, side.other);
  return [...partsOf(side, step), { policy, key: step.key, cost: step.others.length }];
}

/** A unit is a policy of its own, with the settings of its parent. This one has the limits of `template`. */
function tokensPolicyOf({ shadow, blockUs }: Policy, template: Policy): Policy {
  // Two fields are derived from the settings, so they must follow.
  const identity = `${template.identity}/tokens ${shadow} ${blockUs}`;
  const plain = template.plain && blockUs === 0;
  return { ...template, name: "api/tokens", identity, shadow, blockUs, plain };
}

export function chargeListCommand(side: Policies, step: Step, index: number): Command {
  const chargeDenied = byTurn([true, false], index);
  return { kind: "take", parts: partsWithUnit(side, step), chargeDenied };
}

export function reserveListCommand(side: Policies, step: Step) {
  const id = byTurn(RESERVATION_IDS, step.id);
  const parts = partsWithUnit(side, step).map((part, at) => ({
    ...part,
    cost: at === 0 ? Math.min(step.cost, MAX_RESERVED_COST) : byTurn(RESERVED_COSTS, at),
  }));
  const record = { id, ttlUs: RESERVATION_US, holds: true };
  return { kind: "take", parts, record, permit: id, receiptUs: RESERVATION_US } as const;
}

/** Returns a reservation by a waiter. */
export function waitForListCommand(side: Policies, step: Step, index: number): Command {
  const reservation = reserveListCommand(side, step);
  const waiter = {
    id: byTurn(WAITER_IDS, index),
    waitedUs: byTurn(WAITED_US, step.others.length),
    headStartUs: byTurn(HEAD_STARTS_US, index),
  };
  const parts = reservation.parts.map((part, at) => ({
    ...part,
    keepUs: part.policy.shadow ? undefined : byTurn(KEEP_US, step.id + at),
  }));

  // Most waiters have new records, so that no old answer is repeated.
  const hasNewRecord = byTurn([true, false, true, true], index);
  const record = hasNewRecord ? { ...reservation.record, id: `w${index}` } : reservation.record;
  return { ...reservation, parts, record, waiter };
}

export function extendListCommand(side: Policies, step: Step, index: number): Command {
  const parts = partsInEitherOrder(side, step, index);
  return { kind: "extend", parts, id: byTurn(RESERVATION_IDS, step.id) };
}

export function settleListCommand(side: Policies, step: Step, index: number): Command {
  const parts = partsInEitherOrder(side, step, index).map((part, at) => {
    const hasTrueCost = byTurn([false, true, true, true], index + at);
    return hasTrueCost ? { ...part, used: part.cost } : part;
  });
  return { kind: "settle", parts, id: byTurn(RESERVATION_IDS, step.id) };
}

/** A call on a reservation may have other parts than its take, and in another order. */
function partsInEitherOrder(side: Policies, step: Step, index: number): Part[] {
  const parts = partsWithUnit(side, step);
  const isReversed = byTurn([true, false, false], index);
  return isReversed ? parts.reverse() : parts;
}
