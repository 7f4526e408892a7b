// The target of a form: the policy and the key that it changes.

import { hasWildcard, isMarkedExact, markExact } from "tidegate/internal/options";
import { Facts } from "../components/layout.tsx";
import { Key } from "../components/links.tsx";

const IP_RANGE = /^(\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[^/]*)\/\d+$/i;

export interface Target {
  policy: string;
  /** A single key, a pattern or an IP range. */
  key: string;
  /** The revision of the data that the form starts with. */
  revision: number;
}

export function TargetFacts({
  target: { policy, key },
}: {
  target: { policy: string; key?: string };
}) {
  return <Facts of={{ Policy: policy, Key: key && <Key value={key} /> }} />;
}

export function AffectedKeys({ target }: { target: Target }) {
  const matches = describeMatches(target.key);

  return (
    <>
      <TargetFacts target={target} />
      {matches && <p class="notice warn">This affects {matches}.</p>}
    </>
  );
}

/** Describes the keys that a pattern or an IP range matches. Returns undefined for a single key. */
export function describeMatches(key: string) {
  if (hasWildcard(key)) return "every key that matches this pattern; * stands for any text";
  return IP_RANGE.test(key) ? "every IP address in this range" : undefined;
}

/** Returns a caller's key as a form starts with it. If it looks like a pattern, the form then asks which is meant. */
export function asFormKey(key: string) {
  return isMarkedExact(key) ? markExact(key) : key;
}
