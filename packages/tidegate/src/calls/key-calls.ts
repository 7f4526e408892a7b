// peek, refund, reset and block: the calls for one key that decide no request.

import type { Decision, LimitStatus } from "../decision.ts";
import { TidegateError } from "../errors.ts";
import type { CheckRequest, KeyRequest, KeyStatus, Limiter } from "../limiter.ts";
import { readChoice } from "../policy/plans.ts";
import { readBlockMs, refuseList, validateId } from "../policy/request.ts";
import type { CallPart, Command, Look, Part } from "../ports/store.ts";
import { abortable, type CallContext } from "./call-context.ts";
import { decisionOf } from "./list-decision.ts";
import { createParts, isTried, type PartList } from "./parts.ts";
import type { Resolved } from "./resolve.ts";

export function createKeyCalls(
  context: CallContext,
): Pick<Limiter, "peek" | "refund" | "reset" | "block"> {
  return {
    peek: (request, options) => abortable(options?.signal, () => peek(context, request)),
    refund: (request, options) =>
      abortable(options?.signal, () => refund(listOfOne(context, request), options?.id)),
    reset: (request, options) =>
      abortable(options?.signal, () =>
        changeKey(listOfOne(context, request, true), (part) => ({ kind: "reset", part })),
      ),
    block: (request, duration, options) =>
      abortable(options?.signal, () => {
        const forUs = 1_000 * readBlockMs(duration, context.entries.clock);
        const list = listOfOne(context, request, true);
        return forUs > 0 ? changeKey(list, (part) => ({ kind: "block", part, forUs })) : undefined;
      }),
  };
}

function listOfOne(context: CallContext, request: KeyRequest, withFixed = false): PartList {
  refuseList(request);
  return createParts(context, request, withFixed);
}

async function refund(list: PartList, id: string | undefined): Promise<Decision> {
  validateId(id);
  const give = async (part: CallPart) => {
    const { suffix, idTtlUs } = part.policy;
    // The units of a policy share their records.
    const record = id === undefined ? undefined : { id: id + suffix, ttlUs: idTtlUs };
    const command = { kind: "give", part, takenAt: Number.POSITIVE_INFINITY, record } as const;
    part.decision = (await part.store.run(command)).decision;
  };
  await Promise.all(list.parts.map(give));
  list.shadow((tried) => refund(tried, id), isTried);
  return decisionOf(list);
}

async function peek(context: CallContext, request: CheckRequest): Promise<KeyStatus> {
  const list = listOfOne(context, request);
  const status = await statusOfKey(list);
  // The key's last charge may have chosen other limits, which have no candidate.
  const tried = (status.plan ?? status.ownLimits) ? undefined : list.candidates(isTried);
  return tried === undefined ? status : { ...status, candidate: await statusOfKey(tried) };
}

/** Like `peek`, without the status under the candidate. */
export async function peekEnforced(
  context: CallContext,
  request: CheckRequest,
): Promise<KeyStatus> {
  return statusOfKey(listOfOne(context, request));
}

async function statusOfKey(list: PartList): Promise<KeyStatus> {
  const { request, target, parts } = list.requests[0]!;
  const looks = await lookAt(parts);
  const isOpen = parts.length > 0 && request.plan === undefined && request.limits === undefined;
  const chosen = isOpen ? await findChoice(list, looks) : undefined;
  if (chosen !== undefined) {
    // The plan may no longer exist.
    const status = await peekEnforced(list.context, { ...request, ...readChoice(chosen) }).catch(
      () => undefined,
    );
    if (status !== undefined) return status;
  }
  for (const [index, { chosen: _, ...decision }] of looks.entries())
    parts[index]!.decision = decision;
  const decision = decisionOf(list);
  const { names, plan } = target.limits;
  const limits = parts.length === 0 ? [statusOf(decision)] : parts.flatMap(limitsOf);
  limits.sort((a, b) => names.indexOf(a.name) - names.indexOf(b.name));
  const status: { -readonly [Name in keyof KeyStatus]: KeyStatus[Name] } = { ...decision, limits };
  // A look has the time until enough permits expire, where a check has only a hint.
  const bound = looks.find(({ limitName }) => limitName === decision.limitName);
  status.retryAfterMs &&= bound?.retryAfterMs ?? decision.retryAfterMs;
  if (target.override !== undefined) status.override = target.override;
  if (plan !== undefined && target.fixed === undefined) status.plan = plan;
  if (request.limits !== undefined) status.ownLimits = request.limits;
  return status;
}

function lookAt(parts: readonly CallPart[]): Promise<Look[]> {
  return Promise.all(
    parts.map(({ store, policy, key, cost, priority }) =>
      store.decide(policy, key, cost, false, priority),
    ),
  );
}

/** Returns the choice of a key's last charge. If the limits of `looks` are unused, other units may have it. */
async function findChoice(list: PartList, looks: Look[]): Promise<string | undefined> {
  const request = list.requests[0]!;
  const shared = (some: Look[]) =>
    some.filter((_, index) => list.parts[index]!.store === request.entry.store);
  const choiceIn = (some: Look[]) => some.find(({ chosen }) => chosen !== undefined)?.chosen;
  const isUsed = ({ limits }: Look) => limits?.some((one) => one.remaining < one.limit);
  const chosen = choiceIn(shared(looks));
  if (chosen !== undefined || shared(looks).some(isUsed)) return chosen;
  list.addOtherUnits(request);
  const all = [...looks, ...(await lookAt(list.parts.slice(looks.length)))];
  // An adaptive limit in the memory of this node misses the charges and resets of other nodes, and keeps the choice of
  // a call that the store denied. So its choice counts only if the store has none of the chosen limits.
  const own = choiceIn(all);
  return choiceIn(shared(all)) ?? (own && isOnlyAdaptive(request, own) ? own : undefined);
}

function isOnlyAdaptive({ entry }: Resolved, choice: string): boolean {
  const { plan, limits = entry.plans.get(plan!)?.chosen.limits } = readChoice(choice);
  return limits?.every(({ algorithm }) => algorithm === "adaptive") === true;
}

/** Runs a command for each unit of a key, whichever limits are in force. */
async function changeKey(list: PartList, commandOf: (part: Part) => Command): Promise<void> {
  list.addOtherUnits(list.requests[0]!);
  const { entry, parts } = list.requests[0]!;
  const isShared = parts.some(({ store }) => store === entry.store);
  const run = async ({ store, policy, key }: CallPart) => {
    const command = commandOf({ policy, key, cost: 0 });
    // A block in the memory of this node would outlast a reset on another node.
    const isSpared = command.kind === "block" && isShared && store !== entry.store;
    return isSpared ? { done: true } : store.run(command);
  };
  if (!(await Promise.all(list.parts.map(run))).every(({ done }) => done))
    throw new TidegateError("STORE_UNAVAILABLE", "memory is full of limited keys; raise maxBytes");
  // Also during an override: the candidate still has counts from before.
  list.shadow((tried) => changeKey(tried, commandOf));
}

/** If the store does not answer, a decision has no `limits`. */
function limitsOf({ policy: { unit }, decision }: CallPart): readonly LimitStatus[] {
  const limits = decision!.limits ?? [statusOf(decision!)];
  return unit === undefined ? limits : limits.map((limit) => ({ ...limit, unit }));
}

function statusOf({ limitName: name, limit, remaining, resetAfterMs }: Decision): LimitStatus {
  return { name, limit, remaining, resetAfterMs };
}
