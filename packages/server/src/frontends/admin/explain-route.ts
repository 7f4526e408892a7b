// GET /admin/v1/explain: why a key is denied or allowed. The query names the key, or has the id of one denial.

import { requestError, unmarkExact } from "tidegate/internal/options";
import { toMs } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import { readQuery } from "../../net/http/read-json.ts";
import { readDenialId } from "../../node/denial-ids.ts";
import { explain } from "../../node/reports/explain.ts";
import type { Explanation } from "../../node/reports/explanation-resources.ts";
import { type AdminCall, findPolicy } from "./admin-call.ts";
import { endOfHistoryMs, loadHistory, readRange } from "./history-route.ts";
import { keyQuery } from "./queries.ts";

/** The default length of the history, and its extent on each side of a denial. */
const RECENT_MS = 900_000;

export async function getExplanation(call: AdminCall): Promise<Explanation> {
  const parameters = new URLSearchParams(call.query);
  const id = parameters.get("id");
  if (id === null) return explainKey(call);

  if (parameters.size > 1) throw requestError("id", "the only parameter", [...parameters.keys()]);
  return explainDenial(call, id);
}

async function explainKey(call: AdminCall): Promise<Explanation> {
  const { node, query } = call;
  const {
    policy = node.configuration.defaultPolicy,
    key: named,
    cost,
    plan,
    from,
    to,
  } = readQuery(keyQuery, query);
  if (policy === undefined) throw requestError("policy", "the name of a policy", policy);
  findPolicy(call, policy);

  const key = unmarkExact(named);
  const request = { policy, key, cost, plan };
  if (from === undefined && to === undefined) return explain(node, request);

  const range = readRange(call, { from, to }, RECENT_MS);
  return explain(node, request, await loadHistory(call, { policy, key, ...range }));
}

async function explainDenial(call: AdminCall, id: string): Promise<Explanation> {
  const { node } = call;
  const decoded = readDenialId(node.control.changes.log.secret, id);
  if (decoded === undefined) {
    const detail =
      "This id is incomplete, or from another service. Search by policy and key instead.";
    throw new ProblemError("not-found", detail, "id");
  }
  const { policy, key, cost, plan: deniedPlan, ...denial } = decoded;

  // The plan may have been removed since.
  const { plans = {} } = findPolicy(call, policy).definition;
  const plan = deniedPlan && Object.hasOwn(plans, deniedPlan) ? deniedPlan : undefined;

  const history = await loadHistory(call, {
    policy,
    key,
    fromMs: toMs(denial.at) - RECENT_MS,
    toMs: Math.min(toMs(denial.at) + RECENT_MS, endOfHistoryMs(call)),
  });
  return { ...(await explain(node, { policy, key, cost, plan }, history)), denial };
}
