// The demands of the frontends on policies and keys. They apply to the file, and to changes at run time.

import type { CoordinationName, PolicyOptions } from "tidegate";

/** A policy that is about to come into force. */
export interface ProposedPolicy {
  readonly name: string;
  /** Undefined if a reload removes the policy. */
  readonly options: PolicyOptions | undefined;
  readonly coordination: CoordinationName;
  /** The units of overrides that `options` leaves out. */
  readonly otherUnits?: readonly (string | undefined)[];
}

/**
 * The keys that one forward auth endpoint or rule builds. An override or a reset in another form reaches none of its
 * requests.
 */
export interface KeyForm {
  readonly policy: string;
  /** Names the forward auth endpoint or rule, and shows its keys. */
  readonly description: string;
  /** Whether a key can be one of them. `isOverride` also allows patterns and IP ranges. */
  fits(key: string, isOverride: boolean): boolean;
}

export interface PolicyRules {
  /** @throws TidegateError INVALID_OPTION if a frontend uses the policy, and cannot enforce it. */
  validate(policy: ProposedPolicy): void;
  /** By policy. */
  readonly keyForms: ReadonlyMap<string, readonly KeyForm[]>;
}

/** Returns the description of a form if a key fits none of them. */
export function findMisfit(
  forms: readonly KeyForm[] | undefined,
  key: string,
  isOverride: boolean,
): string | undefined {
  return forms?.some((form) => form.fits(key, isOverride)) ? undefined : forms?.[0]?.description;
}
