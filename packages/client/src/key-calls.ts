// usage, refund, reset, block and unblock over the network. For outages, the client has a fallback: the denials that it
// knows, and a limiter with counts of its own. These calls keep it in step:
//
//            after a success     if the service is unavailable
//   refund   drops the denial    the fallback refunds instead (*)
//   reset    repeated there      the fallback resets instead (*)
//            A reset with the option `limit` only drops the denial, and rejects in an outage.
//   block    repeated there      the fallback blocks too, and the call rejects
//   unblock  repeated there      the call rejects
//
// (*) This is the handler `local`. It applies only if the policy's `onStoreFailure` is "local"; others reject.

import type { Clock, KeyRequest, KeyUsage, Limiter, Warning } from "tidegate";
import {
  createReadAll,
  EXACT_KEY_WARNING,
  looksLikePattern,
  PatientReads,
  readBlockMs,
  runCall,
} from "tidegate/internal";
import type { Remote } from "./remote.ts";
import { checkBody, keyBody, withId } from "./request-bodies.ts";
import { createTiming, IS_PROCESS } from "./runtime/platform.ts";

type KeyCalls = Pick<Limiter, "usage" | "refund" | "reset" | "block" | "unblock">;

export function createKeyCalls(remote: Remote, clock: Clock): KeyCalls {
  const { mirror } = remote;
  const warnOnce = oncePerCode(remote);
  const warnOfPattern = (key: string) => {
    if (looksLikePattern(key)) warnOnce(EXACT_KEY_WARNING);
  };

  return {
    usage: createUsage(remote),

    refund: (request, options) =>
      runCall("refund", options, async () => {
        const body = withId(checkBody(request), options?.id);
        const local = () => mirror.limiter.refund(request, options);
        const decision = await remote.call({ method: "refund", body }, { local });
        mirror.denials.dropUnlessBlocked(request);
        return decision;
      }),

    reset: (request, options) =>
      runCall("reset", options, async () => {
        const { limit, previous } = options ?? {};
        const body = { ...keyBody(request), limit, previous };
        // The fallback can reset only all limits of a key.
        const local = () => mirror.limiter.reset(request);
        const isWholeKey = limit === undefined;

        await remote.call({ method: "reset", body }, isWholeKey ? { local } : undefined);
        warnOfPattern(request.key);
        // If `local` has run in place of the service, a second reset does no harm.
        if (isWholeKey) await repeatInFallback(local);

        if (isWholeKey) mirror.denials.drop(request);
        else mirror.denials.dropUnlessBlocked(request);
      }),

    block: (request, duration, options) =>
      runCall("block", options, async () => {
        const ms = readBlockMs(duration, clock, warnOnce);
        const body = { ...keyBody(request), duration: `${ms}ms` };

        // The fallback blocks the key even if the service is unavailable.
        await remote
          .call({ method: "block", body })
          .finally(() => mirror.denials.block(request, ms));
        warnOfPattern(request.key);
      }),

    unblock: (request, options) =>
      runCall("unblock", options, async () => {
        await remote.call({ method: "unblock", body: keyBody(request) });
        warnOfPattern(request.key);
        mirror.denials.drop(request);
        await repeatInFallback(() => mirror.limiter.unblock(request));
      }),
  };
}

/** usage() takes one key or a list. A long list is read in batches, with a bound on the reads in flight. */
function createUsage(remote: Remote): Limiter["usage"] {
  const semaphore = new PatientReads();

  /** Validates a request at once, and returns its read for later. */
  function prepareRead(request: KeyRequest) {
    const body = keyBody(request);
    const read = () => remote.call({ method: "usage", body }) as Promise<KeyUsage>;
    // In an edge runtime, no request may wait for the calls of another.
    return IS_PROCESS ? () => semaphore.read(read) : read;
  }
  return createReadAll(createTiming().scheduler, prepareRead) as Limiter["usage"];
}

/** Returns a function that reports the first warning with each code. */
function oncePerCode(remote: Remote): (warning: Warning) => void {
  const reported = new Set<string>();
  return (warning) => {
    if (!reported.has(warning.code)) remote.telemetry.onWarning?.(warning);
    reported.add(warning.code);
  };
}

/** Repeats a change for the fallback, which rejects it if it has no counts of that policy. */
async function repeatInFallback(change: () => Promise<void>): Promise<void> {
  try {
    await change();
  } catch {
    // The caller gets the result of the service.
  }
}
