// Tokens and their hashes. A token is random and long, so a fast hash without a salt protects it.

import { hash } from "node:crypto";

/** Returns the hash as a configuration has it: "sha256:" and 64 hexadecimal digits. */
export function hashToken(token: string): string {
  return `sha256:${hash("sha256", token)}`;
}

/** Compares in a time that depends only on the lengths. Unlike crypto.timingSafeEqual(), it needs no buffers. */
export function isSameSecret(one: string, other: string): boolean {
  if (one.length !== other.length) return false;
  let difference = 0;
  for (let index = 0; index < one.length; index += 1) {
    difference |= one.charCodeAt(index) ^ other.charCodeAt(index);
  }
  return difference === 0;
}
