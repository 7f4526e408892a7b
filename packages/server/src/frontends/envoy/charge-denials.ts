// Imitates STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT of envoyproxy/ratelimit. Of a denied request, only the descriptors
// without room are charged. So one user's flood does not use up the limit of the whole site, but a cost that comes
// after the response still uses up its own budget.

import type { Limiter } from "tidegate";
import { chargeAfterwards, peekBeforeCharge } from "tidegate/internal/service";
import type { NowOrLater } from "../../base/now-or-later.ts";
import type { DescriptorCall } from "./ask-limiter.ts";

/** Call it once the calls are decided. It returns no promise if all were allowed. */
export function chargeDenials(
  calls: readonly DescriptorCall[],
  limiter: Limiter,
): NowOrLater<unknown> {
  const uncharged = calls.filter(mayLackRoom);
  if (uncharged.length === 0) return undefined;
  return Promise.all(uncharged.map((call) => chargeIfDenied(call, limiter)));
}

/** A call may have no decision if another was denied. */
function mayLackRoom({ kind, namesCost, decision }: DescriptorCall): boolean {
  return kind === "check" && namesCost && (!decision?.allowed || decision.shadow);
}

async function chargeIfDenied(call: DescriptorCall, limiter: Limiter): Promise<void> {
  const { allowed, shadow } = call.decision ?? (await peekBeforeCharge(limiter, call.request));
  if (allowed && !shadow) return;

  // The response shows the units that remain after the charge.
  const charged = await chargeAfterwards(limiter, call.request);
  if (!charged.allowed) call.decision = charged;
}
