// Turns a step of a random history (see histories.ts) into the operation that runs on each side. A step has few random
// fields, so its `id`, from 0 to 3, and its `cost` also choose among the variants of an act.

import type { Command, Part } from "../../packages/tidegate/src/ports/store.ts";
import type { Step } from "./histories.ts";
import {
  chargeListCommand,
  extendListCommand,
  reserveListCommand,
  settleListCommand,
  waitForListCommand,
} from "./history-lists.ts";
import type { Side } from "./history-side.ts";
import { BLOCKS_US, RESERVATION_US } from "./history-ttls.ts";

/** An operation that runs on both sides. */
export type Operation = (side: Side) => Promise<unknown>;

/** A check with this `id` is charged even if it is denied. */
const ID_OF_CHARGED_DENIAL = 3;
/** A refund with this `id` leaves a record, so that it can be repeated. */
const ID_OF_RECORDED_REFUND = 0;
/** A refund with this `id` comes from a backlog, and has the time of its units. */
const ID_OF_DATED_REFUND = 1;
/** By the `id` of the step. */
const RESETS = [
  { isOfOneLimit: false, previous: false },
  { isOfOneLimit: false, previous: true },
  { isOfOneLimit: true, previous: false },
  { isOfOneLimit: true, previous: true },
];

/** Returns the operation of the step with this index in its history. */
export function operationOf(step: Step, index: number): Operation {
  const { key, cost, id } = step;
  const partOf = ({ policies }: Side): Part => ({ policy: policies[step.policy]!, key, cost });
  const onKey = (commandOf: (part: Part, id: number) => Command): Operation => {
    return async (side) => side.store.run(commandOf(partOf(side), id));
  };
  const onList = (commandOf: (side: Side, step: Step, index: number) => Command): Operation => {
    return async (side) => side.store.run(commandOf(side, step, index));
  };

  switch (step.act) {
    case "check":
      if (id === ID_OF_CHARGED_DENIAL) return onKey((part) => chargeCommand(part, index));
      return async (side) => side.store.check(partOf(side));
    case "peek":
      return async (side) => side.store.peek(partOf(side));
    case "reset":
      return onKey(resetCommand);
    case "block":
      return onKey(blockOrUnblockCommand);
    case "refund":
      if (id === ID_OF_DATED_REFUND) return (side) => side.refundByTime(partOf(side), index);
      return onKey(refundCommand);
    case "reserve":
      return onKey(reserveCommand);
    case "settle":
      return onKey((part) => ({ kind: "settle", parts: [{ ...part, used: cost }], id: `r${id}` }));
    case "named":
      return onKey(checkWithIdCommand);
    case "served":
      return onKey((part) => servedCommand(part, id, index));
    case "borrow":
      return (side) => side.borrow(step, index);

    case "acquire":
      return onKey(acquireCommand);
    case "release":
      return onKey((part) => ({ kind: "settle", parts: [part], id: `p${id}` }));
    case "extend":
      return onKey((part) => ({ kind: "extend", parts: [part], id: `p${id}` }));

    case "every":
      return (side) => side.takeList(step);
    case "undo":
      return (side) => side.giveBackTaken();
    case "whole":
      return (side) => side.checkList(step);
    case "again":
      return (side) => side.repeatList();

    case "hold":
      return onList(reserveListCommand);
    case "wait":
      return onList(waitForListCommand);
    case "prolong":
      return onList(extendListCommand);
    case "end":
      return onList(settleListCommand);
    case "debt":
      return onList(chargeListCommand);

    case "restart":
      throw new Error("a restart asks nothing");
  }
}

/** Every other one has an id, as a report of "hybrid" may. The id has the cost, so that it often comes again. */
function chargeCommand(part: Part, index: number): Command {
  const record = index % 2 === 0 ? { id: `c${part.cost}`, ttlUs: part.policy.idTtlUs } : undefined;
  return { kind: "take", parts: [part], chargeDenied: true, record };
}

function resetCommand(part: Part, id: number): Command {
  const { isOfOneLimit, previous } = RESETS[id]!;
  const only = isOfOneLimit ? part.cost % part.policy.limits.length : undefined;
  return { kind: "reset", part, only, previous };
}

function blockOrUnblockCommand(part: Part, id: number): Command {
  const isUnblock = part.cost % 3 === 0;
  return isUnblock ? { kind: "unblock", part } : { kind: "block", part, forUs: BLOCKS_US[id]! };
}

function refundCommand(part: Part, id: number): Command {
  const refund = { kind: "give", part, takenAt: Number.POSITIVE_INFINITY } as const;
  if (id !== ID_OF_RECORDED_REFUND) return refund;
  return { ...refund, record: { id: "g", ttlUs: part.policy.idTtlUs } };
}

function reserveCommand(part: Part, id: number): Command {
  const record = { id: `r${id}`, ttlUs: RESERVATION_US, holds: true };
  return { kind: "take", parts: [part], record, receiptUs: RESERVATION_US };
}

/** When the two spans of a limit end, in windows from now. The index of the step chooses a pair. */
const SERVED_ENDS = [
  [0.3, 1],
  [-0.6, 0.1],
  [0.9, 1.7],
  [-1.4, -0.2],
  [0.5, 2],
];

function servedCommand(part: Part, id: number, index: number): Command {
  const ends = SERVED_ENDS[index % SERVED_ENDS.length]!;
  const spans = part.policy.limits.map(({ windowUs }) =>
    ends.map((end) => ({
      units: Math.ceil(part.cost / 2),
      until: Math.round(end * windowUs),
      at: Math.round(Math.min(end - 0.5, 0) * windowUs),
    })),
  );
  const record = { id: `r${id}`, ttlUs: RESERVATION_US, holds: true };
  const served = { spans: [spans], now: 0 };
  return { kind: "take", parts: [part], record, receiptUs: RESERVATION_US, served };
}

/** Costs 0 to 2, so that an id often comes again with the same request. */
function checkWithIdCommand(part: Part, id: number): Command {
  const record = { id: `id${id}`, ttlUs: part.policy.idTtlUs };
  return { kind: "take", parts: [{ ...part, cost: part.cost % 3 }], record };
}

/** Costs 1 to 4. */
function acquireCommand(part: Part, id: number): Command {
  return { kind: "take", parts: [{ ...part, cost: 1 + (part.cost % 4) }], permit: `p${id}` };
}
