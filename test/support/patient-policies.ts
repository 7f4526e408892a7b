// Policies for tests and benchmarks of a store's own decisions. They wait for the store as long as the options allow,
// and then deny, so that the fallback cannot hide a failure. See also timeouts.ts.

import type { PolicyOptions } from "tidegate";

/** Returns policies with the longest timeout, which allow nothing after it. */
export function patient<Name extends string>(
  policies: Readonly<Record<Name, PolicyOptions>>,
): Record<Name, PolicyOptions> {
  const entries = Object.entries<PolicyOptions>(policies);
  const patientEntries = entries.map(([name, options]) => [name, patiently(options)]);
  return Object.fromEntries(patientEntries) as Record<Name, PolicyOptions>;
}

/** Returns policy options with the longest timeout, which allow nothing after it. */
export function patiently(options: PolicyOptions): PolicyOptions {
  return { timeout: 1_000, onStoreFailure: "deny", ...options };
}
