// Turns the values of a descriptor into a key. Envoy sends the bytes of headers as they are, also if they are not
// UTF-8. So values are read as Latin-1, one character for each byte.

import { isUtf8 } from "node:buffer";
import { escapePart, joinParts } from "../key-forms.ts";

/** The key of a descriptor whose values are all fixed by its rules. */
const EVERYBODY = "*";

/**
 * Joins values with "|". Different lists get different keys: "|", "%" and bytes that are not UTF-8 are
 * percent-encoded.
 */
export function buildDescriptorKey(values: readonly string[]): string {
  if (values.length === 0) return EVERYBODY;
  const key = joinParts(values.map(escapeValue));
  if (key === "") return "%empty";
  return key === EVERYBODY ? escapeByte(key) : key;
}

/** Returns the UTF-8 bytes of a string as Latin-1, to compare it with the values of a request. */
export function toBytes(text: string): string {
  return /[^\x20-\x7e]/.test(text) ? Buffer.from(text).toString("latin1") : text;
}

function escapeValue(value: string): string {
  if (!/[%|\x80-\xff]/.test(value)) return value;
  const bytes = Buffer.from(value, "latin1");
  return isUtf8(bytes) ? escapePart(bytes.toString()) : value.replace(/[%|\x80-\xff]/g, escapeByte);
}

function escapeByte(byte: string): string {
  return `%${byte.charCodeAt(0).toString(16).toUpperCase()}`;
}
