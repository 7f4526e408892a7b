// Lists the possible losses that concern an export of usage. They never make it fail, because nobody can mend them.

import { messageOf } from "tidegate/internal/platform";
import type { LivePolicy } from "tidegate-control";
import { toIso } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import { CUT_OFF_MS, decodeLosses, type Loss } from "../../node/billing/losses.ts";
import { collectReports } from "../../node/reports/status.ts";
import type { PossibleLoss } from "../../node/reports/usage-resources.ts";
import type { ServiceNode } from "../../node/service-node.ts";

/** @throws ProblemError if Redis fails. */
export async function listLosses(
  node: ServiceNode,
  { name, coordination }: LivePolicy,
  { fromMs, toMs }: { readonly fromMs: number; readonly toMs: number },
): Promise<PossibleLoss[]> {
  // Each peer has all counts, except those that it has missed while they were apart.
  if (coordination === "gossip") {
    const { unknownNodes } = await collectReports(node);
    return unknownNodes.map((peer) => {
      return { kind: "process", detail: `the peer ${peer} does not answer`, node: peer };
    });
  }

  const shared =
    coordination === "local" ? undefined : await node.sharedLosses(fromMs - CUT_OFF_MS).catch(fail);
  const { keptSinceMs, losses } = shared ? decodeLosses(shared, toMs) : node.localLosses;
  const endOf = (loss: Loss) => loss.toMs + (shared && loss.kind === "process" ? CUT_OFF_MS : 0);
  const inRange = losses
    .filter((loss) => endOf(loss) >= fromMs && loss.fromMs < toMs && (loss.policy ?? name) === name)
    .map(describeLoss);
  if (keptSinceMs <= fromMs) return inRange;

  const to = toIso(keptSinceMs);
  const detail = `before ${to}, the store may have been empty, or used by a version that recorded no losses`;
  return [{ kind: "before", detail, to }, ...inRange];
}

function describeLoss({ kind, node, units, fromMs, toMs }: Loss): PossibleLoss {
  const from = toIso(fromMs);
  if (kind === "process") {
    const detail = `${node} has crashed, or was cut off, so its units after ${from} may be missing`;
    return { kind, detail, node, from };
  }

  const to = toIso(toMs);
  const detail = `${node} has dropped up to ${units} units between ${from} and ${to}`;
  return { kind, detail, node, from, to, units };
}

function fail(error: unknown): never {
  throw new ProblemError("conflict", `The possible losses cannot be read: ${messageOf(error)}.`);
}
