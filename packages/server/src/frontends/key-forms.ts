// Forward auth and Envoy rules join their keys from several parts, as in "192.0.2.1|/login". A key form describes the
// keys that one endpoint or rule can build. With it, the service can warn of an override that will never match.

import { countedKey, MAX_KEY_LENGTH } from "tidegate/internal/options";
import type { KeyForm } from "tidegate-control";
import { escapeHash, isCredentialName, type KeyLayout } from "./credential-keys.ts";
import { canBuildKey, canOverrideMatch, type KeyPart } from "./key-parts.ts";

/** A key form that also tells where its keys have credentials, if they may have any. */
export interface FrontendKeyForm extends KeyForm {
  readonly layout?: KeyLayout | undefined;
}

const EXAMPLES: Readonly<Record<string, string>> = {
  ip: "192.0.2.1",
  method: "POST",
  path: "/login",
};

/** Percent-encodes "|" and "%", so that different parts give different keys. */
export function escapePart(text: string): string {
  return text.replace(/[%|]/g, encodeURIComponent);
}

/** Joins escaped parts with "|". A key that the limiter would reject as too long becomes its hash. */
export function joinParts(parts: readonly string[]): string {
  const key = parts.length === 1 ? escapeHash(parts[0]!) : parts.map(escapeHash).join("|");
  return key.length > MAX_KEY_LENGTH ? countedKey(key) : key;
}

/** The form of a source that has only one key. `source` names the endpoint or rule in messages. */
export function singleForm(source: string, policy: string, only: string): KeyForm {
  return {
    policy,
    description: `${source}, whose only key is "${only}"`,
    fits: (key) => key === only || key === "*",
  };
}

/** The form of keys that are joined from these parts. */
export function joinedForm(
  source: string,
  policy: string,
  parts: readonly KeyPart[],
): FrontendKeyForm {
  const names = parts.map((part) => part.replace("header:", "").toUpperCase());
  const example = parts.map((part) => EXAMPLES[part] ?? "value").join("|");
  const pattern = parts.at(-1) === "ip" ? "*|IP" : `${names[0]}|*`;
  const remedy = parts.length > 1 ? `; an override can be a pattern such as "${pattern}"` : "";
  return {
    policy,
    description: `${source}, whose keys are ${names.join("|")}, as in "${example}"${remedy}`,
    fits: (key, isOverride) =>
      isOverride ? canOverrideMatch(parts, key) : canBuildKey(parts, key),
    layout: parts.map((part) => isCredentialName(part.replace("header:", ""))),
  };
}
