// createClient(): a Limiter whose decisions come from a Tidegate service.

import { type Limiter, TidegateError, type Warning } from "tidegate";
import {
  createClosing,
  createReadAll,
  createSystemClock,
  EXACT_KEY_WARNING,
  JobScheduler,
  looksLikePattern,
  PatientReads,
  readBlockMs,
  runCall,
  systemTimer,
} from "tidegate/internal";
import { createChecks } from "./checks.ts";
import { type ClientOptions, readSettings } from "./client-options.ts";
import { Remote } from "./remote.ts";
import { checkBody, keyBody, withId } from "./request-bodies.ts";
import { createReservations } from "./reservations.ts";
import { createTiming, IS_PROCESS } from "./runtime/platform.ts";

/**
 * Creates a limiter that sends its calls to a Tidegate service. It connects at the first call. If the service is silent
 * for longer than the timeout, the policy's `onStoreFailure` decides.
 *
 * The service owns the policies: edits such as `setPolicy` and `addGrant` throw. To have the compiler check
 * policy names, list them: `createClient<"api" | "login">(…)`.
 * @throws TidegateError INVALID_OPTION naming the option and the expected value.
 * @example
 * const limiter = createClient({ url: "http://127.0.0.1:8080" });
 * const { allowed } = await limiter.check({ policy: "api", key: "user:42" });
 */
export function createClient<Name extends string = string>(options: ClientOptions): Limiter<Name> {
  const { timer = systemTimer, clock = createSystemClock() } = options?.internal ?? {};
  const remote = new Remote(readSettings(options), timer);
  const { mirror } = remote;
  const reads = new PatientReads();
  const calls = {
    ...createChecks(remote),
    ...createReservations(remote, (held, result) => waiting.followSettlement(held, result)),
    describe: remote.describe.bind(remote),
  };
  const waiting: JobScheduler = new JobScheduler(calls, { timer, clock }, { isShared: true });
  const warnOnce = oncePerCode(remote);
  const warnOfPattern = (key: string) => {
    if (looksLikePattern(key)) warnOnce(EXACT_KEY_WARNING);
  };
  const client: Limiter = {
    ...calls,
    schedule: waiting.schedule.bind(waiting) as Limiter["schedule"],
    usage: createReadAll(createTiming().scheduler, (request) => {
      const body = keyBody(request);
      const read = () => remote.call({ method: "usage", body });
      // In an edge runtime, no request may wait for the calls of another.
      return IS_PROCESS ? () => reads.read(read) : read;
    }) as Limiter["usage"],
    refund: (request, options) =>
      runCall("refund", options, () =>
        remote.call(
          { method: "refund", body: withId(checkBody(request), options?.id) },
          { local: () => mirror.limiter.refund(request, options) },
        ),
      ),
    reset: (request, options) =>
      runCall("reset", options, async () => {
        const { limit, previous } = options ?? {};
        const body = { ...keyBody(request), limit, previous };
        const local = () => mirror.limiter.reset(request);
        await remote.call({ method: "reset", body }, limit === undefined ? { local } : undefined);
        warnOfPattern(request.key);
        if (limit === undefined) await inMirror(local);
      }),
    unblock: (request, options) =>
      runCall("unblock", options, async () => {
        await remote.call({ method: "unblock", body: keyBody(request) });
        warnOfPattern(request.key);
        await inMirror(() => mirror.limiter.unblock(request));
      }),
    block: (request, duration, options) =>
      runCall("block", options, async () => {
        const ms = readBlockMs(duration, clock, warnOnce);
        const body = { ...keyBody(request), duration: `${ms}ms` };
        await remote
          .call({ method: "block", body })
          .finally(() => inMirror(() => mirror.limiter.block(request, body.duration)));
        warnOfPattern(request.key);
      }),
    connecting: () =>
      mirror.version === undefined ? remote.ping().catch(() => undefined) : undefined,
    setPolicy: rejectChange,
    setOverride: rejectChange,
    addGrant: rejectChange,
    deleteGrant: rejectChange,
    deletePolicy: rejectChange,
    ping: () => remote.ping(),
    ...createClosing(
      waiting,
      (warning) => remote.telemetry.onWarning?.(warning),
      () => remote.close(),
    ),
  };
  return client as Limiter<Name>;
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
async function inMirror(change: () => Promise<void>): Promise<void> {
  try {
    await change();
  } catch {
    // The caller gets the result of the service.
  }
}

function rejectChange(): never {
  const message =
    "a client cannot change policies; edit the service's configuration file, or use its admin API";
  throw new TidegateError("INVALID_OPTION", message);
}
