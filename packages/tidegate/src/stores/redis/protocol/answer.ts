// Reads the answers to commands besides plain checks. lua/main.lua documents their numbers.

import { consumed } from "../../../algorithms/dispatch.ts";
import { mapLimits, type State } from "../../../algorithms/state/state.ts";
import { withLimits } from "../../../decisions/create-decision.ts";
import { buildUsage } from "../../../decisions/usage.ts";
import { type Crossing, findCrossings, type KeyLevels } from "../../../policy/crossings.ts";
import type { Command, Outcome, Part } from "../../../ports/store.ts";
import {
  buildOutcome,
  buildUntakenOutcome,
  type NumberReader,
  next,
  readPart,
  withCrossings,
} from "../../part-answer.ts";

const DONE = 1;
const REUSED_ID = 2;
const DENIED_BEFORE = 3;
const ALLOWED_BEFORE = 4;
const HELD_ALREADY = 5;
const RECORDED_DENIAL = 6;

/** The kind of a command; "peek" for a check that takes nothing. */
export type AnswerKind = Command["kind"] | "peek";

const NO_PREFIX = { blockedUs: 0, held: 0, chosen: "" };

/**
 * Reads the reply prefix before an answer, if it has one: the rest of the block, the held units, and the last choice.
 */
export function readReplyPrefix(reply: NumberReader): typeof NO_PREFIX {
  const prefix: unknown = reply.numbers[reply.position];
  if (typeof prefix !== "string") return NO_PREFIX;
  reply.position += 1;
  const [blockedUs, held, chosen] = prefix.slice(1).split(" ");
  return { blockedUs: Number(blockedUs), held: Number(held), chosen: decodeURIComponent(chosen!) };
}

/** Reads the next answer. Undefined if the command's id already belongs to a different request. */
export function readAnswer(
  kind: AnswerKind,
  parts: readonly Part[],
  reply: NumberReader,
): Outcome | undefined {
  const states: State[] = [];
  const outcome = readOutcome(kind, parts, reply, states);
  const levels = readLevels(parts, reply);
  return outcome && levels
    ? withCrossings(outcome, parts, levels, (index) => states[index]!)
    : outcome;
}

/** An answer may end with the levels of each part before and after the command. Reads them if it does. */
function readLevels(
  parts: readonly Part[],
  reply: NumberReader,
): [before: KeyLevels[], after: KeyLevels[]] | undefined {
  if ((reply.numbers[reply.position] as unknown) !== "!") return undefined;
  reply.position += 1;
  const read = () => parts.map(({ policy }) => policy.thresholds?.map(() => next(reply)) ?? []);
  return [read(), read()];
}

/** Returns the crossings of a plain check that took `cost` units. Without holds, the state has the levels. */
export function readCrossed(part: Part, state: State, reply: NumberReader): Crossing[] {
  const { policy, cost } = part;
  const levels = readLevels([part], reply);
  const after = levels?.[1][0] ?? mapLimits(policy.limits, state, consumed);
  return findCrossings(
    part,
    levels?.[0][0] ?? after.map((used) => used - cost),
    after,
    () => state,
  );
}

/** @param states receives the state of each part, unless the answer is repeated: that changes no level. */
function readOutcome(
  kind: AnswerKind,
  parts: readonly Part[],
  reply: NumberReader,
  states: State[],
): Outcome | undefined {
  const now = reply.numbers[0]!;
  const { chosen } = readReplyPrefix(reply);
  const status = next(reply);
  if (status === REUSED_ID) return undefined;
  if (status > REUSED_ID) return readRepeated(kind, parts, status, reply);
  const answers = parts.map(({ policy, cost }) => readPart(reply, policy, cost, now));
  for (const { state } of answers) states.push(state);
  if (kind === "take") return buildOutcome(parts, answers, now, "store");
  const outcome = buildUntakenOutcome(parts, answers, {
    done: status === DONE,
    at: now,
    source: "store",
  });
  if (kind === "usage") {
    const holds = Array.from({ length: next(reply) }, () => {
      return { at: next(reply), held: next(reply), until: Number.POSITIVE_INFINITY };
    });
    const { policy } = parts[0]!;
    const waits = policy.limits.map(() => next(reply));
    const { state, blockedUs } = answers[0]!;
    const limits = buildUsage(policy, { state, waits }, holds);
    return {
      ...outcome,
      usage: { limits, blockedUntil: blockedUs && now + blockedUs, chosen, source: "store" },
    };
  }
  if (kind !== "peek") return outcome;
  const decision = withLimits(outcome.decision, parts[0]!.policy, answers[0]!.state);
  return { ...outcome, decision };
}

/** Reads the answer to a command whose id has a record or a permit already. */
function readRepeated(
  kind: AnswerKind,
  parts: readonly Part[],
  status: number,
  reply: NumberReader,
): Outcome {
  const at = next(reply);
  const units = next(reply);
  const leftUs = next(reply);
  const held = units > 0 ? { units, leftUs } : undefined;
  const now = status > HELD_ALREADY ? at : reply.numbers[0]!;
  const answers = parts.map(({ policy, cost }) => {
    const answer = readPart(reply, policy, cost, now);
    // A recorded answer stays the same, even if the limits would decide differently now. A denial ends at `at`.
    if (status === DENIED_BEFORE) return { ...answer, wait: Math.max(answer.wait, at - now) };
    return status === ALLOWED_BEFORE ? { ...answer, wait: 0 } : answer;
  });
  if (status > HELD_ALREADY && kind === "take")
    return { ...buildOutcome(parts, answers, at, "store"), held };
  const done = status !== DENIED_BEFORE && status !== RECORDED_DENIAL;
  return { ...buildUntakenOutcome(parts, answers, { done, at, source: "store" }), held };
}
