// Settles a reservation at the side that granted it. If the service is away, the settlement is sent again later.

import type { Held, Settlement, Used } from "tidegate";
import { isUnavailable, validateCost } from "tidegate/internal";
import { failOpen, type Remote } from "./remote.ts";
import { heldBody, listIn } from "./request-bodies.ts";
import { IS_PROCESS } from "./runtime/platform.ts";

export async function settle(remote: Remote, reservation: Held, used: Used): Promise<Settlement> {
  const held = heldBody(reservation);
  // JSON would turn NaN into null, which keeps the estimate.
  for (const cost of [used].flat()) if (cost !== undefined) validateCost(cost, "used");
  const local = await remote.inFallback((limiter) => limiter.settle(held, used));
  if (local !== undefined) return local;
  const body = { ...held, used };
  const send = () => remote.send<Settlement>({ method: "settle", body });
  try {
    // The first settlement counts, also if it has not arrived yet.
    return await (remote.resender.sendNow(held) ?? send());
  } catch (error) {
    if (!isUnavailable(error)) throw error;
    const pending = held.ttlMs !== 0;
    // An edge runtime cancels the timers of a request when its response is sent.
    if (pending && !(IS_PROCESS && remote.resender.add(held, send))) throw error;
    return { ...failOpen(listIn(held)[0]!), settled: false, pending };
  }
}
