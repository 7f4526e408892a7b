// Reads JSON whose shape is unknown.

export type Fields = Record<string, unknown>;

/** Returns the fields of a JSON object, without those that are null. Any other text has no fields. */
export function parseFields(text: string): Fields {
  if (!/^\s*\{/.test(text)) return {};

  try {
    const entries = Object.entries(JSON.parse(text));
    return Object.fromEntries(entries.filter(([, value]) => value !== null));
  } catch {
    return {};
  }
}

export function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Estimates the number of values in a JSON text without parsing it. A million values take a second to parse. */
export function estimateValueCount(text: string): number {
  let count = 1;
  for (let index = 0; index < text.length; index += 1) {
    const character = text[index];
    if (character === "," || character === "{" || character === "[") count += 1;
  }
  return count;
}
