// GET /admin/v1/history.

import { requestError } from "tidegate/internal/options";
import { toMs } from "tidegate-control/base";
import * as v from "valibot";
import { parameter } from "../../base/json-schemas.ts";
import { readQuery } from "../../net/http/read-json.ts";
import type { History } from "../../node/history-resources.ts";
import { type AdminCall, requirePermission } from "./admin-call.ts";

const HOUR_MS = 3_600_000;
const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

export const historyQuery = v.strictObject({
  policy: parameter("Default: all policies that the caller may see"),
  key: parameter("Adds the history of this key. Needs `policy`"),
  search: parameter("Adds the keys that contain all these words, in any case"),
  from: parameter("A time such as 2027-01-31T03:00:00Z. Default: an hour before `to`"),
  to: parameter("Such a time, or `now`, the default"),
  fine: parameter(
    "`true` for steps of ten seconds, if the range begins within the last 20 minutes",
  ),
});

export async function getHistory(call: AdminCall): Promise<History> {
  const { policy, key, search, from, to, fine = "false" } = readQuery(historyQuery, call.query);
  if (fine !== "true" && fine !== "false") throw requestError("fine", "true or false", fine);
  if (key !== undefined && policy === undefined)
    throw requestError("policy", "the name of the key's policy", policy);
  // A policy that was removed still has its history.
  if (policy !== undefined) requirePermission(call, policy);
  const range = readRange(call, { from, to }, HOUR_MS);
  return loadHistory(call, { policy, key, search, isFine: fine === "true", ...range });
}

type HistoryOf = ReturnType<typeof readRange> &
  Record<"policy" | "key", string | undefined> & { search?: string | undefined; isFine?: boolean };

export async function loadHistory({ node, caller }: AdminCall, { policy, ...asked }: HistoryOf) {
  const isShown = (name: string) => (policy ? name === policy : caller.may("read", name));
  // Loaded on demand, so that the service starts sooner.
  return (await import("../../node/reports/history.ts")).readHistory(node, { ...asked, isShown });
}

/** @param spanMs the length of a range without `from`. */
export function readRange(
  call: AdminCall,
  { from, to = "now" }: Partial<Record<"from" | "to", string | undefined>>,
  spanMs: number,
) {
  const endMs = to === "now" ? call.node.sharedClock.own().wallMs + 1 : readTime("to", to);
  const fromMs = from === undefined ? endMs - spanMs : readTime("from", from);
  if (fromMs >= endMs) throw requestError("from", `a time before ${to}`, from);
  return { fromMs, toMs: endMs };
}

export function readTime(field: string, time: string): number {
  if (ISO_TIME.test(time) && toMs(time) >= 0) return toMs(time);
  throw requestError(field, "a time with its zone, such as 2027-01-31T03:00:00Z", time);
}
