// The keys that forward auth and Envoy rules join from several parts. Their forms show if an override can ever match.

import { posix } from "node:path";
import {
  addressKey,
  countedKey,
  DEFAULT_IPV6_PREFIX,
  MAX_KEY_LENGTH,
} from "tidegate/internal/options";
import type { KeyForm } from "tidegate-control";

/** A part of a key. The name of a header is in lower case. */
export type KeyPart = "ip" | "path" | "method" | `header:${string}`;

/** Percent-encodes "|" and "%", so that different parts give different keys. */
export function escapePart(text: string): string {
  return text.replace(/[%|]/g, encodeURIComponent);
}

/** Joins escaped parts with "|". A key that the limiter would reject as too long becomes its hash. */
export function joinParts(parts: readonly string[]): string {
  const key = parts.length === 1 ? parts[0]! : parts.join("|");
  return key.length > MAX_KEY_LENGTH ? countedKey(key) : key;
}

export function singleForm(source: string, policy: string, only: string): KeyForm {
  return {
    policy,
    description: `${source}, whose only key is "${only}"`,
    fits: (key) => key === only || key === "*",
  };
}

export function joinedForm(source: string, policy: string, parts: readonly KeyPart[]): KeyForm {
  const names = parts.map((part) => part.replace("header:", "").toUpperCase());
  const example = parts.map((part) => EXAMPLES[part] ?? "value").join("|");
  const pattern = parts.at(-1) === "ip" ? "*|IP" : `${names[0]}|*`;
  const remedy = parts.length > 1 ? `; an override can be a pattern such as "${pattern}"` : "";
  return {
    policy,
    description: `${source}, whose keys are ${names.join("|")}, as in "${example}"${remedy}`,
    fits(key, isOverride) {
      if (key.startsWith("sha256:")) return true;
      // Forward auth replaces a missing header by "|" and the IP address.
      const segments = key.replace(/(?<=^|\|)\|(?=[\da-fu:*])/g, "").split("|");
      const star = isOverride ? segments.findIndex((text) => text.includes("*")) : -1;
      const spare = parts.length - segments.length;
      if (spare < 0 || (spare > 0 && star === -1)) return false;
      return segments.every((text, index) => {
        if (index === star) return canBegin(parts[index]!, text.split("*")[0]!);
        const part = parts[index > star ? index + spare : index]!;
        return canBe(part, text) || (isOverride && parts.length === 1 && isRange(part, text));
      });
    },
  };
}

const EXAMPLES: Readonly<Record<string, string>> = {
  ip: "192.0.2.1",
  method: "POST",
  path: "/login",
};

function canBe(part: KeyPart, text: string): boolean {
  if (part === "method") return text === text.toUpperCase();
  if (part === "path")
    return posix.resolve("/", text) === text && !/[A-Z]/.test(text.replaceAll("%7C", ""));
  if (part !== "ip" || text === "unknown") return true;
  return addressKey(text.split("/")[0]!, DEFAULT_IPV6_PREFIX) === text;
}

function canBegin(part: KeyPart, text: string): boolean {
  if (part === "ip") return /^[\da-f.:/]*$/.test(text);
  return text === "" || canBe(part, `${text}_`);
}

/** A range that is smaller than the /64 of an IPv6 client never contains it. */
function isRange(part: KeyPart, text: string): boolean {
  const [address, length] = text.split("/") as [string, string?];
  const isAddress = addressKey(address, DEFAULT_IPV6_PREFIX) !== undefined;
  return part === "ip" && isAddress && Number(length) <= DEFAULT_IPV6_PREFIX;
}
