// The state before or after a change, written like the configuration file, with one line for each limit.

import type { ChangeEntry } from "../../src/node/resources.ts";

export function Definition({ value }: { value: ChangeEntry["before"] }) {
  if (value === null) return "none";
  return <pre>{toText(value, "\n").trim() || "no counts are known"}</pre>;
}

function toText(value: unknown, separator = ", "): string {
  if (Array.isArray(value)) return value.map((item) => `\n- ${toText(item)}`).join("");
  if (typeof value !== "object" || value === null) return String(value);

  return Object.entries(value)
    .map(([name, member]) => `${name}: ${toText(member)}`)
    .join(separator);
}
