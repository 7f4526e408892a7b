// GET /admin/v1/explain.

import { requestError } from "tidegate/internal/options";
import { toMs } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import { readQuery } from "../../net/http/read-json.ts";
import { readDenialId } from "../../node/denial-ids.ts";
import { explain } from "../../node/reports/explain.ts";
import type { Explanation } from "../../node/resources.ts";
import { type AdminCall, findPolicy } from "./admin-call.ts";
import { loadHistory, readRange } from "./history-route.ts";
import { keyQuery } from "./request-bodies.ts";

const RECENT_MS = 900_000;

export async function getExplanation(call: AdminCall): Promise<Explanation> {
  const { node, query } = call;
  const parameters = new URLSearchParams(query);
  const id = parameters.get("id");
  if (id === null) {
    const {
      policy = node.configuration.defaultPolicy,
      key,
      cost,
      plan,
      ...times
    } = readQuery(keyQuery, query);
    if (policy === undefined) throw requestError("policy", "the name of a policy", policy);
    findPolicy(call, policy);
    const range =
      (times.from ?? times.to) === undefined ? undefined : readRange(call, times, RECENT_MS);
    const history = range && (await loadHistory(call, { policy, key, ...range }));
    return explain(node, { policy, key, cost, plan }, history);
  }
  if (parameters.size > 1) throw requestError("id", "the only parameter", [...parameters.keys()]);
  const denied = readDenialId(node.control.changes.log.secret, id);
  if (denied === undefined) {
    const detail =
      "This id is incomplete, or from another service. Search by policy and key instead.";
    throw new ProblemError("not-found", detail, "id");
  }
  const { policy, key, cost, plan: chosen, ...denial } = denied;
  // The plan may have been removed since.
  const { plans = {} } = findPolicy(call, policy).definition;
  const plan = chosen && Object.hasOwn(plans, chosen) ? chosen : undefined;
  const history = await loadHistory(call, {
    policy,
    key,
    fromMs: toMs(denial.at) - RECENT_MS,
    toMs: Math.min(toMs(denial.at) + RECENT_MS, call.node.sharedClock.own().wallMs + 1),
  });
  return { ...(await explain(node, { policy, key, cost, plan }, history)), denial };
}
