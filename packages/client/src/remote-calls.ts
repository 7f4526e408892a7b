// The calls that need no code of their own: they go to the service, and reject if it does not answer. Units that the
// fallback has granted return to the fallback.

import type { CallOptions, Held, Limiter } from "tidegate";
import { type AnyCall, abortable, deriveCalls, type LimiterCalls } from "tidegate/internal";
import type { Remote, RemoteCall } from "./remote.ts";
import { checkBody, heldBody } from "./request-bodies.ts";

export function deriveRemoteCalls(remote: Remote): LimiterCalls {
  return deriveCalls(
    (method, effect) => (request, options) =>
      abortable((options as CallOptions | undefined)?.signal, () => {
        if (effect !== "changeHeld") return remote.call({ method, body: checkBody(request) });
        const call = { method, body: heldBody(request as Held) };
        return changeHeld(remote, call, (local) => (local[method] as AnyCall)(request));
      }),
  );
}

/** Changes held units in the fallback if it has granted them, otherwise at the service. */
export async function changeHeld<Result>(
  remote: Remote,
  call: RemoteCall,
  inFallback: (local: Limiter) => Promise<Result>,
): Promise<Result> {
  remote.requireOpen();
  try {
    if (remote.hasFallenBack) return await inFallback(remote.mirror.limiter);
  } catch {
    // The fallback does not hold them.
  }
  return remote.call(call);
}
