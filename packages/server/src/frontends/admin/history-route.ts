// GET /admin/v1/history: the recorded traffic of a time range.

import { requestError } from "tidegate/internal/options";
import { readQuery } from "../../net/http/read-json.ts";
import type { History } from "../../node/history-resources.ts";
import { type AdminCall, requirePermission } from "./admin-call.ts";
import { historyQuery, readTime } from "./queries.ts";

const HOUR_MS = 3_600_000;

interface TimeRange {
  readonly fromMs: number;
  readonly toMs: number;
}

interface HistoryFilter extends TimeRange {
  /** Undefined selects all policies that the caller may read. */
  readonly policy: string | undefined;
  readonly key: string | undefined;
  readonly search?: string | undefined;
  readonly isFine?: boolean;
}

export async function getHistory(call: AdminCall): Promise<History> {
  const { policy, key, search, from, to, fine = "false" } = readQuery(historyQuery, call.query);
  if (fine !== "true" && fine !== "false") throw requestError("fine", "true or false", fine);
  if (key !== undefined && policy === undefined) {
    throw requestError("policy", "the name of the key's policy", policy);
  }
  // The policy need not exist, because a removed one still has its history.
  if (policy !== undefined) requirePermission(call, policy);

  const range = readRange(call, { from, to }, HOUR_MS);
  return loadHistory(call, { policy, key, search, isFine: fine === "true", ...range });
}

/** If the filter names a policy, check the permission for it first. */
export async function loadHistory(
  { node, caller }: AdminCall,
  { policy, ...filter }: HistoryFilter,
) {
  const isShown = (name: string) => (policy ? name === policy : caller.may("read", name));
  // Loaded on demand, so that the service starts sooner.
  const { readHistory } = await import("../../node/reports/history.ts");
  const key = policy && filter.key ? node.control.policies.hashKey(policy, filter.key) : filter.key;
  return readHistory(node, { ...filter, key, isShown });
}

/** @param defaultSpanMs the length of a range without `from`. */
export function readRange(
  call: AdminCall,
  { from, to = "now" }: { from?: string | undefined; to?: string | undefined },
  defaultSpanMs: number,
): TimeRange {
  const toMs = to === "now" ? endOfHistoryMs(call) : readTime("to", to);
  const fromMs = from === undefined ? toMs - defaultSpanMs : readTime("from", from);
  if (fromMs >= toMs) throw requestError("from", `a time before ${to}`, from);
  return { fromMs, toMs };
}

/** The end of a range is exclusive, so this is a millisecond after now. */
export function endOfHistoryMs({ node }: AdminCall): number {
  return node.sharedClock.own().wallMs + 1;
}
