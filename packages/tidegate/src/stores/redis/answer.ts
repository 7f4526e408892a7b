// Reads the answers to commands besides plain checks. lua/main.lua documents their numbers.

import { longestWait } from "../../algorithms/decide.ts";
import type { Receipt } from "../../algorithms/key-state.ts";
import { leftOf, windowLeft } from "../../algorithms/lease.ts";
import { createState, mapLimits } from "../../algorithms/state.ts";
import { combineDecisions, createDecision, type Decision, withLimits } from "../../decision.ts";
import type { Command, Outcome, Part } from "../../ports/store.ts";

/** The script's reply, and the position of the next number. */
export interface ScriptReply {
  readonly numbers: readonly number[];
  position: number;
}

// Statuses besides 0 (denied) and 1 (admitted).
const REUSED_ID = 2;
const DENIED_BEFORE = 3;
const ADMITTED_BEFORE = 4;
const HELD_ALREADY = 5;

/** The kind of a command; "peek" for a check that takes nothing. */
export type AnswerKind = Command["kind"] | "peek";

/** Kinds with a cost to decide. The others return the key's state, as a peek at a cost of 0 does. */
const KINDS_WITH_COST = new Set<AnswerKind>(["take", "peek"]);

/** The answer for one part. */
interface PartAnswer {
  readonly decision: Decision;
  readonly wait: number;
  readonly receipt: Receipt | undefined;
}

/** @throws if the reply is not a list of numbers that starts with the time. */
export function readReply(reply: unknown): readonly number[] {
  if (!Array.isArray(reply)) throw new Error(`the script returned ${typeof reply}, not a list`);
  // Some clients are configured to return numbers as strings.
  const numbers: readonly number[] =
    typeof reply[0] === "number" ? reply : reply.map((one) => (one[0] === "!" ? one : Number(one)));
  if (!Number.isSafeInteger(numbers[0])) throw new Error("the script returned no time");
  return numbers;
}

const NO_NOTE = { blockedUs: 0, chosen: "" };

/** Reads the note before an answer, if it has one: the rest of the key's block, and the choice of its last charge. */
export function readNote(reply: ScriptReply): typeof NO_NOTE {
  const note: unknown = reply.numbers[reply.position];
  if (typeof note !== "string") return NO_NOTE;
  reply.position += 1;
  const [blockedUs, chosen] = note.slice(1).split(" ");
  return { blockedUs: Number(blockedUs), chosen: decodeURIComponent(chosen!) };
}

/** Reads the next answer. Undefined if the command's id already belongs to a different request. */
export function readAnswer(
  kind: AnswerKind,
  parts: readonly Part[],
  reply: ScriptReply,
): Outcome | undefined {
  if (kind === "lease") return readGrant(parts[0]!, reply);
  const { chosen } = readNote(reply);
  const status = next(reply);
  const at = next(reply);
  if (status === REUSED_ID) return undefined;
  const isRecorded = status === DENIED_BEFORE || status === ADMITTED_BEFORE;
  const hasCost = KINDS_WITH_COST.has(kind) && status !== HELD_ALREADY;
  // Only the first part follows if the permit is already held.
  const answers = (status === HELD_ALREADY ? parts.slice(0, 1) : parts).map((part) => {
    const asked = hasCost ? part : { ...part, cost: 0 };
    return readPart(asked, status, reply, at, kind === "peek" ? chosen : undefined);
  });
  const decisions = answers.map((answer) => answer.decision);
  const decision = combineDecisions(
    decisions,
    answers.map(({ wait }) => wait),
  );
  if (status === HELD_ALREADY) {
    const held = { units: next(reply), leftUs: next(reply) };
    return { decision, done: true, receipts: [], at, held };
  }
  const receipts = answers.map(({ receipt }) => receipt);
  if (kind === "take" && !isRecorded) {
    return { decision, decisions, done: !receipts.includes(undefined), receipts, at };
  }
  return { decision, done: status === 1 || status === ADMITTED_BEFORE, receipts: [], at };
}

/**
 * @param at the instant of the answer.
 * @param chosen only for a peek.
 */
function readPart(
  { policy, key, cost }: Part,
  status: number,
  reply: ScriptReply,
  at: number,
  chosen: string | undefined,
): PartAnswer {
  const isRecorded = status === DENIED_BEFORE || status === ADMITTED_BEFORE;
  const now = isRecorded ? reply.numbers[0]! : at;
  const state = createState(new Float64Array(policy.width), now);
  const waits = new Float64Array(policy.limits.length);
  const taken = next(reply) === 1;
  const blockedUs = next(reply);
  const units: number[] = [];
  const marks: number[] = [];
  let wait = blockedUs;
  mapLimits(policy.limits, state, (limit, { numbers, at: offset, index }) => {
    for (let n = 0; n < limit.width; n += 1) numbers[offset + n] = next(reply);
    const answered = next(reply);
    waits[index] = answered < 0 ? Number.POSITIVE_INFINITY : answered;
    if (!limit.soft) wait = Math.max(wait, waits[index]!);
    units.push(next(reply));
    marks.push(next(reply));
  });
  // A recorded answer stays the same, even if the limits would decide differently now. That of a denial ends at `at`.
  if (status === DENIED_BEFORE) wait = Math.max(wait, at - now);
  if (status === ADMITTED_BEFORE) wait = 0;
  const decision = createDecision(policy, key, state, {
    cost,
    wait,
    taken,
    waits,
    blockedUs,
    source: "store",
  });
  if (chosen !== undefined)
    return { decision: withLimits(decision, policy, state, chosen), wait, receipt: undefined };
  return { decision, wait, receipt: taken ? { cost, units, marks } : undefined };
}

/** Reads the answer to a lease request. Its decision shows the wait for the smallest useful grant. */
function readGrant({ policy, key, cost }: Part, reply: ScriptReply): Outcome {
  const { limits } = policy;
  const now = reply.numbers[0]!;
  const { blockedUs } = readNote(reply);
  const head = next(reply);
  const units = Math.floor(head / 2);
  const numbers = new Float64Array(policy.width);
  const state = createState(numbers, now);
  let at = 0;
  const firsts = limits.map(({ width }) => {
    const first = now + next(reply);
    for (let n = 0; n < width; n += 1) numbers[at + n] = n === 0 ? first : next(reply);
    at += width;
    return first;
  });
  const marks = head % 2 === 0 ? firsts : firsts.map((first) => first + next(reply));
  const wait = Math.max(longestWait(limits, state, cost), blockedUs);
  return {
    decision: createDecision(policy, key, state, { cost, wait, blockedUs, source: "store" }),
    done: units > 0,
    receipts: [units > 0 ? { cost: units, units: limits.map(() => units), marks } : undefined],
    at: now,
    lease: {
      units,
      blockedUs,
      windowLeftUs: windowLeft(limits, state),
      debt: Math.max(-leftOf(limits, state), 0),
      numbers,
    },
  };
}

function next(reply: ScriptReply): number {
  const number = reply.numbers[reply.position]!;
  reply.position += 1;
  return number;
}
