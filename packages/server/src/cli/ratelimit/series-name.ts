// Names the series of a descriptor as envoyproxy/ratelimit does.
//
// That service joins the domain and the entries with dots, such as "edge.path_/login.user". The labels are the first
// three segments of that name, even if a dot was inside an entry.

import { hashCredential, isCredentialName } from "../../frontends/credential-keys.ts";
import { toBytes } from "../../frontends/envoy/descriptor-key.ts";
import type { DescriptorRule } from "../../frontends/envoy/envoy-settings.ts";
import type { DescriptorEntry } from "../../frontends/envoy/read-request.ts";

/** The domain, and two entries. */
const LABELS = 3;
const MAX_NAME_LENGTH = 1_024;
/** In these, envoyproxy/ratelimit replaces the punctuation by underscores. */
const IPV4_OR_SEPARATOR = /\d{1,3}(\.\d{1,3}){3}|[:|]/g;

/**
 * A "plain" name has only the values of the rules: "edge.user". A "detailed" one has the sent values, where rules ask
 * for them: "edge.user_42".
 * @param rules the rule that each entry has matched; empty if Envoy has sent the limit itself.
 */
export function buildName(
  domain: string,
  entries: DescriptorEntry[],
  rules: DescriptorRule[],
  kind: "detailed" | "plain",
): string {
  const wantsAllValues = rules.length === 0 || rules.at(-1)?.original?.isDetailed;
  const segments = entries.slice(0, LABELS - 1).map(({ key, value: sentValue }, index) => {
    const { value: ruleValue = "", shared, original } = rules[index] ?? {};
    const showsSentValue =
      kind === "detailed" && !shared && (wantsAllValues || original?.showsValue);
    const value = showsSentValue ? hideCredential(key, sentValue, ruleValue) : toBytes(ruleValue);
    return value === "" ? key : `${key}_${value}`;
  });

  return normalizeName([domain, ...segments].join("."));
}

/** A value that its rule names exactly is in the plain name too. */
function hideCredential(key: string, sentValue: string, ruleValue: string): string {
  return isCredentialName(key) && sentValue !== ruleValue ? hashCredential(sentValue) : sentValue;
}

/**
 * Decodes and escapes a name, and keeps the segments that become labels: "edge.ip_10.0.0.1.path_a.b" gives
 * "edge.ip_10_0_0_1.path_a".
 * @param bytes UTF-8, with a character for each byte.
 */
function normalizeName(bytes: string): string {
  const name = Buffer.from(bytes.slice(0, MAX_NAME_LENGTH), "latin1").toString();
  const escaped = name.replace(IPV4_OR_SEPARATOR, (text) => text.replace(/\D/g, "_"));
  return escaped.split(".", LABELS).join(".").replace(/\.+$/, "");
}

export function labelsOf(name: string): Record<string, string> {
  const [domain = "", key1 = "", key2] = name.split(".");
  return key2 ? { domain, key1, key2 } : { domain, key1 };
}
