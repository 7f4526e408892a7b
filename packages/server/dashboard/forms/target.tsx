// The target of a form: the policy and the key that it changes.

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

/** Describes the keys that a pattern or an IP range matches. Returns undefined for a single key. */
export function describeMatches(key: string) {
  if (key.includes("*")) return "every key that matches this pattern; * stands for any text";
  return IP_RANGE.test(key) ? "every IP address in this range" : undefined;
}
