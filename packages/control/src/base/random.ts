// Random bytes for ids, secrets and nonces.

import { randomBytes } from "node:crypto";

export function drawBytes(count: number): Buffer {
  return randomBytes(count);
}
