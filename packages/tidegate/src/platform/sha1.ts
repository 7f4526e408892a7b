// SHA-1 of a string, without a promise, also in runtimes without Node's crypto. It protects no secret.

import { sha1 as hashBytes } from "@noble/hashes/legacy.js";
import { nodeModule } from "./node-module.ts";

/** Returns the hash of a string in UTF-8, in hexadecimal digits. */
export function sha1(text: string): string {
  const native = nodeModule("crypto")?.createHash("sha1");
  return native?.update(text).digest("hex") ?? hashBytes(new TextEncoder().encode(text)).toHex();
}
