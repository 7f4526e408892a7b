// createClient(): a Limiter whose decisions come from a Tidegate service.

import { type Limiter, TidegateError } from "tidegate";
import {
  createClosing,
  createSystemClock,
  JobScheduler,
  PLAIN_ACCOUNTS,
  systemTimer,
} from "tidegate/internal";
import { limiterWatch } from "tidegate/internal/platform";
import { createChecks } from "./checks.ts";
import { type ClientOptions, readSettings } from "./client-options.ts";
import { createKeyCalls } from "./key-calls.ts";
import { createPlainAccounts } from "./plain-accounts.ts";
import { Remote } from "./remote.ts";
import { rejectGrants } from "./request-bodies.ts";
import { createReservations } from "./reservations.ts";

/**
 * Creates a limiter that sends its calls to a Tidegate service. It connects at the first call. If the service is silent
 * for longer than the timeout, the policy's `onStoreFailure` decides.
 *
 * The service owns the policies: `setPolicy`, `setOverride` and `prepareGrant` throw. To have the compiler check
 * policy names, list them: `createClient<"api" | "login">(…)`.
 * @throws TidegateError INVALID_OPTION naming the option and the expected value.
 * @example
 * const limiter = createClient({ url: "http://127.0.0.1:8080" });
 * const { allowed } = await limiter.check({ policy: "api", key: "user:42" });
 */
export function createClient<Name extends string = string>(options: ClientOptions): Limiter<Name> {
  const { timer = systemTimer, clock = createSystemClock() } = options?.internal ?? {};
  const remote = new Remote(readSettings(options), timer);

  // A settlement may make room for a job that waits, so the scheduler follows each.
  const jobs = new JobScheduler({ timer, clock }, { isShared: true });
  const calls = {
    ...createChecks(remote),
    ...createReservations(remote, (held, result) => jobs.followSettlement(held, result)),
    describe: remote.describe.bind(remote),
  };

  const client: Limiter = {
    ...calls,
    schedule: jobs.createSchedule(calls),
    ...createKeyCalls(remote, clock),
    connecting: () =>
      remote.mirror.version === undefined ? remote.ping().catch(() => undefined) : undefined,
    setPolicy: rejectChange,
    setOverride: rejectChange,
    prepareGrant: rejectGrants,
    deletePolicy: rejectChange,
    ping: () => remote.ping(),
    ...createClosing(
      jobs,
      (warning) => remote.telemetry.onWarning?.(warning),
      () => remote.close(),
    ),
  };
  Object.defineProperty(client, PLAIN_ACCOUNTS, { value: createPlainAccounts(remote, clock) });
  limiterWatch.onCreate?.(client, options);
  return client as Limiter<Name>;
}

function rejectChange(): never {
  const message =
    "a client cannot change policies; edit the service's configuration file, or use its admin API";
  throw new TidegateError("INVALID_OPTION", message);
}
