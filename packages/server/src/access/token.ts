// Tokens and their hashes. A token is random and long, so a fast hash without a salt protects it.

import { hash } from "node:crypto";
import { drawBytes } from "tidegate-control/base";

export function createToken(): string {
  // The prefix lets scanners find a leaked token.
  return `tg_${drawBytes(24).toString("base64url")}`;
}

/** Returns the hash as a configuration has it: "sha256:" and 64 hexadecimal digits. */
export function hashToken(token: string): string {
  return `sha256:${hash("sha256", token)}`;
}

/** Compares in a time that depends only on the lengths. Unlike crypto.timingSafeEqual(), it needs no buffers. */
export function isSameSecret(secret: string, other: string): boolean {
  if (secret.length !== other.length) return false;
  let difference = 0;
  for (let index = 0; index < secret.length; index += 1) {
    difference |= secret.charCodeAt(index) ^ other.charCodeAt(index);
  }
  return difference === 0;
}
