// Makes valid names for imported policies and limits. Counters are stored under these names, so a change here resets
// the counters of running services.

import { hash } from "node:crypto";
import { parse, policyName } from "tidegate-schema";

/** With a dash between them, they fill the 64 characters of a name. */
const MAX_READABLE_LENGTH = 55;
const HASH_LENGTH = 8;

/** Returns the label if it is a valid name. Otherwise its end, which tells the rules of a domain apart, and a hash. */
export function toValidName(label: string): string {
  if (parse(policyName, label).value !== undefined) return label;

  const readable = keepEnd(abbreviate(label).replace(/[^\w.-]+/g, "-"));
  const name = `${readable}-${hash("sha256", label).slice(0, HASH_LENGTH)}`;
  // Drop each dash before another separator, and any separators at the start.
  return name.replace(/-(?=[.-])/g, "").replace(/^[_.-]+/, "");
}

/** Shortens the long words of Envoy Gateway, which would push the name of the route out. */
function abbreviate(label: string): string {
  return label
    .split(".")
    .map(withoutRepeat)
    .join(".")
    .replace(/\brule[/-](?<rule>\d+)[/-]match[/-](?<match>-?\d+)/g, "r$<rule>m$<match>")
    .replaceAll(".masked_remote_address_", ".net-");
}

/** Returns "a" for "a_a", the label of a rule whose value is its key. */
function withoutRepeat(text: string): string {
  const half = text.slice(0, text.length / 2);
  return text === `${half}_${half}` ? half : text;
}

/** Cuts off the start of a long text, and the rest of a word that the cut has split, if that rest is short. */
function keepEnd(text: string): string {
  if (text.length <= MAX_READABLE_LENGTH) return text;
  return text.slice(-MAX_READABLE_LENGTH).replace(/^[^.-]{0,12}(?=[.-])/, "");
}
