// createClient(): a Limiter whose decisions come from a Tidegate service.

import { type Limiter, TidegateError } from "tidegate";
import { systemTimer } from "tidegate/internal";
import { createChecks } from "./checks.ts";
import { type ClientOptions, readSettings } from "./client-options.ts";
import { createHolds } from "./holds.ts";
import { Remote } from "./remote.ts";
import { deriveRemoteCalls } from "./remote-calls.ts";

/**
 * Creates a limiter that sends its calls to a Tidegate service. It connects at the first call. If the service does not
 * answer by the deadline, the policy's `onStoreFailure` decides.
 *
 * The service owns the policies: `setPolicy` and `deletePolicy` throw, and `reset` and `explain` need the right
 * `admin`. To have the compiler check policy names, list them: `createClient<"api" | "login">(…)`.
 * @throws TidegateError INVALID_OPTION naming the option and the expected value.
 */
export function createClient<Name extends string = string>(options: ClientOptions): Limiter<Name> {
  const remote = new Remote(readSettings(options));
  const { mirror } = remote;
  const { timer = systemTimer } = options;
  const derived = deriveRemoteCalls(remote);
  return {
    ...derived,
    ...createChecks(remote, timer),
    ...createHolds(remote, derived, timer),
    async reset(request) {
      await derived.reset(request);
      if (remote.hasFallenBack) await mirror.limiter.reset(request).catch(() => undefined);
    },
    describe: (policy, key) => remote.describe(policy, key),
    connecting: () =>
      mirror.version === undefined ? remote.ping().catch(() => undefined) : undefined,
    setPolicy: refuseChange,
    deletePolicy: refuseChange,
    ping: () => remote.ping(),
    close: () => remote.close(),
  };
}

function refuseChange(): never {
  const message =
    "a client cannot change policies; edit the file of the service, or use its admin API";
  throw new TidegateError("INVALID_OPTION", message);
}
