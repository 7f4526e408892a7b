// Random texts that nobody can guess, for tokens and ids.

import { randomBytes } from "node:crypto";

export function randomText(bytes: number, encoding: "hex" | "base64url"): string {
  return randomBytes(bytes).toString(encoding);
}
