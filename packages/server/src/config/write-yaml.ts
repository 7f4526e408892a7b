// Writes plain data as YAML. The package yaml takes ten seconds for 100,000 overrides, and 40 ms to load.

import { escapeUnicode } from "../base/words.ts";

/** Words, durations and rates that need no quotes. */
const PLAIN = /^(?!(true|false|null|yes|no|on|off)$)([a-z][\w-]*|\d+\/?\d*(ms|[smhd]))$/;
/** Characters that JSON allows in a string, and YAML does not. */
const ONLY_IN_JSON = /[\x7f-\x9f\u2028\u2029\ufeff-\uffff]/g;

/** Writes a map in YAML, with a line for each item of a list. */
export function writeBlock(map: object, indent: string): string {
  const lines = Object.entries(map).map(([name, value]) => {
    if (value === undefined) return "";
    const start = `${indent}${writeFlow(name)}:`;
    if (typeof value !== "object" || Object.keys(value).length === 0) {
      return `${start} ${writeFlow(value)}\n`;
    }
    if (!Array.isArray(value)) return `${start}\n${writeBlock(value, `${indent}  `)}`;
    return `${start}\n${value.map((item) => `${indent}  - ${writeFlow(item)}\n`).join("")}`;
  });
  return lines.join("");
}

/** Writes a value on one line, such as `{ key: acme, plan: pro }`. */
export function writeFlow(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(writeFlow).join(", ")}]`;
  if (typeof value === "string" && PLAIN.test(value)) return value;
  if (typeof value !== "object") return JSON.stringify(value).replace(ONLY_IN_JSON, escapeUnicode);

  const entries = Object.entries(value!).filter(([, field]) => field !== undefined);
  return `{ ${entries.map(([name, field]) => `${name}: ${writeFlow(field)}`).join(", ")} }`;
}
