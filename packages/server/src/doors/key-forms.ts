// The forms of the keys that gates and Envoy rules build. An override or a reset in another form reaches none of their
// requests.

import { posix } from "node:path";
import { addressKey, DEFAULT_IPV6_PREFIX } from "tidegate/validation";
import type { Configuration } from "../configuration.ts";
import type { DescriptorRule } from "./envoy/envoy-configuration.ts";
import type { KeyPart } from "./gate/gate.ts";

/** The keys of one gate or rule. */
export interface KeyForm {
  readonly policy: string;
  /** Names the gate or rule, and shows its keys. */
  readonly description: string;
  /** Whether a key can be one of them. `isOverride` also allows patterns and address ranges. */
  fits(key: string, isOverride: boolean): boolean;
}

/** Returns the forms of all gates and rules, by policy. */
export function keyFormsOf({ gates, envoy }: Configuration): Map<string, KeyForm[]> {
  const forms = [
    ...Array.from(gates ?? [], ([name, { policy, key }]) => joined(`gates.${name}`, policy, key)),
    ...Object.entries(envoy?.domains ?? {}).flatMap(([name, { descriptors, overridePolicy }]) => [
      ...formsOfRules(`the Envoy domain ${name}`, descriptors, []),
      ...(overridePolicy === undefined ? [] : [formOfOverrides(name, overridePolicy)]),
    ]),
    ...(envoy?.quotas ?? []).map(({ policy, key }, index): KeyForm => {
      if (key !== undefined) return { policy, description: "", fits: () => true };
      return single(`envoy.quotas[${index}]`, policy, "all");
    }),
  ];
  return Map.groupBy(forms, ({ policy }) => policy);
}

/** Returns the description of a form if a key fits none of them. */
export function findMisfit(
  forms: readonly KeyForm[] | undefined,
  key: string,
  isOverride: boolean,
): string | undefined {
  return forms?.some((form) => form.fits(key, isOverride)) ? undefined : forms?.[0]?.description;
}

function formsOfRules(
  source: string,
  rules: readonly DescriptorRule[],
  above: readonly KeyPart[],
): KeyForm[] {
  return rules.flatMap(({ key, value = "*", shared, policy, descriptors = [] }) => {
    const parts = value.includes("*") && !shared ? [...above, `header:${key}` as const] : above;
    const below = formsOfRules(source, descriptors, parts);
    if (policy === undefined) return below;
    return [
      parts.length > 0 ? joined(source, policy, parts) : single(source, policy, "*"),
      ...below,
    ];
  });
}

function formOfOverrides(domain: string, policy: string): KeyForm {
  return {
    policy,
    description: `the limit overrides of the Envoy domain ${domain}, whose keys are NAME|VALUE|WINDOW`,
    fits: (key) => /\*|^sha256:|\|.*\|/s.test(key),
  };
}

function single(source: string, policy: string, only: string): KeyForm {
  return {
    policy,
    description: `${source}, whose only key is "${only}"`,
    fits: (key) => key === only || key === "*",
  };
}

function joined(source: string, policy: string, parts: readonly KeyPart[]): KeyForm {
  const names = parts.map((part) => part.replace("header:", "").toUpperCase());
  const example = parts.map((part) => EXAMPLES[part] ?? "value").join("|");
  const pattern = parts.at(-1) === "address" ? "*|ADDRESS" : `${names[0]}|*`;
  const remedy = parts.length > 1 ? `; an override can be a pattern such as "${pattern}"` : "";
  return {
    policy,
    description: `${source}, whose keys are ${names.join("|")}, as in "${example}"${remedy}`,
    fits(key, isOverride) {
      if (key.startsWith("sha256:")) return true;
      // A gate replaces a missing header by "|" and the address.
      const texts = key.replace(/(?<=^|\|)\|(?=[\da-fu:*])/g, "").split("|");
      const star = isOverride ? texts.findIndex((text) => text.includes("*")) : -1;
      const spare = parts.length - texts.length;
      if (spare < 0 || (spare > 0 && star === -1)) return false;
      return texts.every((text, index) => {
        if (index === star) return canBegin(parts[index]!, text.split("*")[0]!);
        const part = parts[index > star ? index + spare : index]!;
        return canBe(part, text) || (isOverride && parts.length === 1 && isRange(part, text));
      });
    },
  };
}

const EXAMPLES: Readonly<Record<string, string>> = {
  address: "192.0.2.1",
  method: "POST",
  path: "/login",
};

function canBe(part: KeyPart, text: string): boolean {
  if (part === "method") return text === text.toUpperCase();
  if (part === "path")
    return posix.resolve("/", text) === text && !/[A-Z]/.test(text.replaceAll("%7C", ""));
  if (part !== "address" || text === "unknown") return true;
  return addressKey(text.split("/")[0]!, DEFAULT_IPV6_PREFIX) === text;
}

function canBegin(part: KeyPart, text: string): boolean {
  if (part === "address") return /^[\da-f.:/]*$/.test(text);
  return text === "" || canBe(part, `${text}_`);
}

/** A range that is smaller than the /64 of an IPv6 client never contains it. */
function isRange(part: KeyPart, text: string): boolean {
  const [address, length] = text.split("/") as [string, string?];
  const isAddress = addressKey(address, DEFAULT_IPV6_PREFIX) !== undefined;
  return part === "address" && isAddress && Number(length) <= DEFAULT_IPV6_PREFIX;
}
