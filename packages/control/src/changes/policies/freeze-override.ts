import type { OverrideOptions } from "tidegate";

/** Freezes an override with its limits. The limiter would copy it otherwise, which takes memory. */
export function freezeOverride(override: OverrideOptions): OverrideOptions {
  for (const limit of Object.freeze(override.limits) ?? []) Object.freeze(limit);
  return Object.freeze(override);
}
