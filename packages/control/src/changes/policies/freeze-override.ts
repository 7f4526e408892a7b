import type { OverrideOptions } from "tidegate";

/** Freezes an override with its limits. The limiter would copy it otherwise, which takes memory. */
export function freezeOverride(override: OverrideOptions): OverrideOptions {
  // The value of a stored change has not been validated yet.
  if (Array.isArray(override.limits)) Object.freeze(override.limits).forEach(Object.freeze);
  return Object.freeze(override);
}
