// The demands of the frontends on policies and keys. They apply to the file, and to changes at run time.

import type { CoordinationName, PolicyOptions } from "tidegate";
import { isMarkedExact, unmarkExact } from "tidegate/internal/options";
import type { KeyAlias } from "tidegate/internal/service";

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

/** Hashes the credentials in the keys of one policy. A key that is hashed already stays as it is. */
export interface KeyHasher {
  /** Equal for hashers with the same results. */
  readonly id: string;
  /** Returns the form in which a key is stored and shown. */
  ofKey(key: string): string;
  /** The same for the key of an override, which may be a pattern. */
  ofOverride(key: string): string;
  /** Lets a request with a credential find the overrides that have its hash. */
  readonly alias: KeyAlias;
}

export interface PolicyRules {
  /** @throws TidegateError INVALID_OPTION if a frontend uses the policy, and cannot enforce it. */
  validate(policy: ProposedPolicy): void;
  /** By policy. */
  readonly keyForms: ReadonlyMap<string, readonly KeyForm[]>;
  /** For the policies that are counted by a credential. */
  readonly hashers?: ReadonlyMap<string, KeyHasher>;
}

/** Returns the description of a form if a key fits none of them. */
export function findMisfit(
  forms: readonly KeyForm[] | undefined,
  key: string,
  isOverride: boolean,
): string | undefined {
  return forms?.some((form) => fitsForm(form, key, isOverride))
    ? undefined
    : forms?.[0]?.description;
}

/** @param isOverride whether the key is that of an override, which may be a pattern. */
export function fitsForm(form: KeyForm, key: string, isOverride: boolean): boolean {
  const isExact = isOverride && isMarkedExact(key);
  return isExact ? form.fits(unmarkExact(key), false) : form.fits(key, isOverride);
}
