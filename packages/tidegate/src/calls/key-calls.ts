// peek, refund, reset and block: the calls for one key that decide no request.

import type { Decision, LimitStatus } from "../decision.ts";
import { TidegateError } from "../errors.ts";
import type { CheckRequest, KeyRequest, KeyStatus, Limiter } from "../limiter.ts";
import { readChoice } from "../policy/plans.ts";
import { refuseList, requestError, validateId } from "../policy/request.ts";
import type { Command, Look, Part } from "../ports/store.ts";
import { abortable, type CallContext } from "./call-context.ts";
import { type CallPart, PartList } from "./parts.ts";
import { readTtl } from "./reservations.ts";

export function createKeyCalls(
  context: CallContext,
): Pick<Limiter, "peek" | "refund" | "reset" | "block"> {
  return {
    peek: (request, options) => abortable(options?.signal, () => peek(context, request)),
    refund: (request, options) =>
      abortable(options?.signal, async () => {
        const list = listOfOne(context, request);
        const id = options?.id;
        validateId(id);
        const give = async (part: CallPart) => {
          const { suffix, idTtlUs } = part.policy;
          // The units of a policy share their records.
          const record = id === undefined ? undefined : { id: id + suffix, ttlUs: idTtlUs };
          const command = {
            kind: "give",
            part,
            takenAt: Number.POSITIVE_INFINITY,
            record,
          } as const;
          part.decision = (await part.store.run(command)).decision;
        };
        await Promise.all(list.parts.map(give));
        return list.decision();
      }),
    reset: (request, options) =>
      abortable(options?.signal, () =>
        changeKey(context, request, (part) => ({ kind: "reset", part })),
      ),
    block: (request, duration, options) =>
      abortable(options?.signal, () => {
        const forUs = readTtl(duration, 0, "duration");
        if (forUs === 0) throw requestError("duration", 'a duration such as "4s"', duration);
        return changeKey(context, request, (part) => ({ kind: "block", part, forUs }));
      }),
  };
}

function listOfOne(context: CallContext, request: KeyRequest, hasParts = false): PartList {
  refuseList(request);
  return new PartList(context, request, hasParts);
}

async function peek(context: CallContext, request: CheckRequest): Promise<KeyStatus> {
  const list = listOfOne(context, request);
  const { target, parts } = list.requests[0]!;
  const looks = await lookAt(parts);
  const isOpen = parts.length > 0 && request.plan === undefined && request.limits === undefined;
  const chosen = isOpen ? await findChoice(list, looks) : undefined;
  if (chosen !== undefined) {
    // The plan may no longer exist.
    const status = await peek(context, { ...request, ...readChoice(chosen) }).catch(
      () => undefined,
    );
    if (status !== undefined) return status;
  }
  for (const [index, { chosen: _, ...decision }] of looks.entries())
    parts[index]!.decision = decision;
  const decision = list.decision();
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
    parts.map(({ store, policy, key, cost }) => store.decide(policy, key, cost, false)),
  );
}

/** Returns the choice of a key's last charge. If the limits of `looks` are unused, other units may have it. */
async function findChoice(list: PartList, looks: Look[]): Promise<string | undefined> {
  const choiceIn = (some: Look[]) => some.find(({ chosen }) => chosen !== undefined)?.chosen;
  const isUsed = looks.some(({ limits }) => limits?.some((one) => one.remaining < one.limit));
  if (!isUsed) list.addOtherUnits(list.requests[0]!, 0);
  return choiceIn(looks) ?? choiceIn(await lookAt(list.parts.slice(looks.length)));
}

/** Runs a command for each unit of a key, whichever limits are in force. */
async function changeKey(
  context: CallContext,
  request: KeyRequest,
  commandOf: (part: Part) => Command,
): Promise<void> {
  const list = listOfOne(context, request, true);
  list.addOtherUnits(list.requests[0]!, 0);
  const { entry, parts } = list.requests[0]!;
  const isShared = parts.some(({ store }) => store === entry.store);
  const run = async ({ store, policy, key }: CallPart) => {
    const command = commandOf({ policy, key, cost: 0 });
    // A block in the memory of this node would outlast a reset on another node.
    const isSpared = command.kind === "block" && isShared && store !== entry.store;
    return isSpared ? { done: true } : store.run(command);
  };
  if ((await Promise.all(list.parts.map(run))).every(({ done }) => done)) return;
  throw new TidegateError("STORE_UNAVAILABLE", "memory is full of limited keys; raise maxBytes");
}

/** If the store does not answer, a decision has no `limits`. */
function limitsOf({ policy: { unit }, decision }: CallPart): readonly LimitStatus[] {
  const limits = decision!.limits ?? [statusOf(decision!)];
  return unit === undefined ? limits : limits.map((limit) => ({ ...limit, unit }));
}

function statusOf({ limitName: name, limit, remaining, resetAfterMs }: Decision): LimitStatus {
  return { name, limit, remaining, resetAfterMs };
}
