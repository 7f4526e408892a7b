// The call `report`, with which a client hands over the units that it has served or refunded while it could not reach
// the service. Each sum is accepted or rejected alone, so that one removed policy loses no units of another.

import { hash } from "node:crypto";
import type { KeyRequest, Limiter } from "tidegate";
import { MAX_ID_LENGTH, MAX_UNITS, requestError } from "tidegate/internal/options";
import { applyOwed, contextOf } from "tidegate/internal/service";
import * as v from "valibot";
import type { Access } from "../access/access.ts";
import type { Caller, Permission } from "../access/caller.ts";
import { about, count, flag, listOf, optionalOf, resource, text } from "../base/json-schemas.ts";
import { toProblemError } from "../base/problem.ts";
import { boundedList, callId, costByUnit } from "./request-fields.ts";
import { keyRequest } from "./requests.ts";

export const MAX_SUMS = 256;
const MAX_AGE_MS = 31 * 86_400_000;
/** In `costByUnit`, it stands for the limits without a unit. */
const NO_UNIT = "";

const sum = resource("Sum", {
  ...keyRequest.entries,
  cost: optionalOf(
    v.number("a whole number"),
    "The units for every limit; negative for a refund. The default is 0.",
  ),
  costByUnit: v.optional(costByUnit),
  reset: v.optional(
    flag(
      "Whether the refund stands for a reset. Its units then stay billed, in a period that it closes.",
    ),
  ),
  ageMs: optionalOf(
    v.number("a number"),
    "Milliseconds since the units were served, at most 31 days. They count in the period of that time, if not final.",
  ),
  id: optionalOf(
    callId,
    "If the sum is one check or refund with an id: that id, so that a retry of the call counts only once.",
  ),
});

export const reportRequest = resource("ReportRequest", {
  id: about(
    callId,
    "A random id. For an hour, the same report can be sent again, and counts only once.",
  ),
  sums: boundedList(sum, MAX_SUMS, "sums"),
});

export const reportResult = resource("ReportResponse", {
  rejected: listOf(
    resource("RejectedSum", { index: count("Its position in `sums`."), detail: text() }),
    "The sums that are invalid, or lack a permission. All others are counted.",
  ),
});

export type Sum = v.InferOutput<typeof sum>;
type ReportInput = v.InferOutput<typeof reportRequest>;
export type ReportResult = v.InferOutput<typeof reportResult>;

/** @throws TidegateError STORE_UNAVAILABLE if the same report must be sent again. */
export async function report(
  limiter: Limiter,
  { id, sums }: ReportInput,
  caller: Caller,
  access: Access,
): Promise<ReportResult> {
  if (id === "") throw requestError("id", "a random id", id);
  const reportId = hash("sha256", id);

  const rejected: ReportResult["rejected"][number][] = [];
  async function apply([index, sum]: [number, Sum]): Promise<void> {
    try {
      validateSum(sum);
      authorize(access, caller, sum);
      await applySum(limiter, `${reportId} ${index}`, sum);
    } catch (error) {
      const { status, detail } = toProblemError(error, rethrow).details;
      if (status >= 500) throw error;
      rejected.push({ index, detail });
    }
  }

  // A refund with an id is no part of a sum, and must not overtake the units that it returns.
  const { plain = [], last = [] } = Object.groupBy(sums.entries(), ([, sum]) =>
    isRefund(sum) && sum.id !== undefined ? "last" : "plain",
  );
  await Promise.all(plain.map(apply));
  await Promise.all(last.map(apply));
  return { rejected: rejected.sort((a, b) => a.index - b.index) };
}

function validateSum({ cost = 0, costByUnit = {}, ageMs = 0, reset, id }: Sum): void {
  for (const amount of [cost, ...Object.values(costByUnit)]) {
    if (!Number.isInteger(amount) || Math.abs(amount) > MAX_UNITS) {
      throw requestError("cost", `a whole number from -${MAX_UNITS} to ${MAX_UNITS}`, amount);
    }
  }
  if (reset && id !== undefined) throw requestError("id", "left out for a reset", id);
  if (!(ageMs >= 0 && ageMs <= MAX_AGE_MS)) {
    throw requestError("ageMs", `from 0 to ${MAX_AGE_MS}`, ageMs);
  }
}

/** A caller may report the units that it could have taken, or given back, with another call. */
function authorize(access: Access, caller: Caller, sum: Sum): void {
  const { policy, plan, limits, billingDay } = sum;
  const needed: Permission[] = [];

  if (isRefund(sum)) needed.push(sum.reset ? "reset" : "hold");
  if (!isRefund(sum) || amountsOf(sum).some((amount) => amount > 0)) {
    needed.push(caller.may("reserve", access.findDecidingPolicy(policy)) ? "reserve" : "check");
  }
  if (plan !== undefined || limits !== undefined || billingDay !== undefined) needed.push("choose");
  for (const permission of needed) access.require(caller, permission, policy);
}

async function applySum(limiter: Limiter, sumId: string, sum: Sum): Promise<void> {
  const { cost = 0, costByUnit = {}, ageMs = 0, id, reset, ...written } = sum;
  const request = withoutRemovedPlan(limiter, written);
  const byUnit = new Map(Object.entries(costByUnit));
  const unitsOf = (unit = NO_UNIT) => cost + (byUnit.get(unit) ?? 0);
  // A client adds a suffix to the id of a list, which may make it too long for any call to repeat.
  const idOfCall = id !== undefined && id.length <= MAX_ID_LENGTH ? id : undefined;
  await applyOwed(limiter, sumId, [{ request, unitsOf, ageMs, id: idOfCall, isReset: reset }]);
}

/** A reload may have removed the plan during the outage. The policy's own limits then count the units. */
function withoutRemovedPlan(limiter: Limiter, request: KeyRequest): KeyRequest {
  const { plans } = contextOf(limiter).entryOf(request.policy);
  return request.plan === undefined || plans.has(request.plan)
    ? request
    : { ...request, plan: undefined };
}

function amountsOf({ cost = 0, costByUnit = {} }: Sum): number[] {
  return [cost, ...Object.values(costByUnit).map((amount) => cost + amount)];
}

function isRefund(sum: Sum): boolean {
  return amountsOf(sum).some((amount) => amount < 0);
}

function rethrow(error: unknown): never {
  throw error;
}
