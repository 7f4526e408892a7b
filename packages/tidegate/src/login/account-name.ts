// The form in which an account's name is stored. The name may be a mail address, or a password that its owner has typed
// into the wrong field.

import { sha256 } from "../platform/sha256.ts";

/** 96 bits, so that no two accounts share a count. */
export const HASH_LENGTH = 16;

/** Case and surrounding spaces do not make another account. */
export function normalizeAccount(account: string): string {
  return account.trim().toLowerCase();
}

/** Returns the first two characters, by which an operator can tell keys apart, then a colon and a hash. */
export function hashAccount(account: string): string {
  const name = normalizeAccount(account);
  // Destructuring reads whole code points, so it splits no surrogate pair.
  const [first = "", second = ""] = name;
  return `${first}${second}:${sha256(name).slice(0, HASH_LENGTH)}`;
}
