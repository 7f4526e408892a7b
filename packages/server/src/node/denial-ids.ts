// The id of a denial is the denial itself, encrypted with AES-256-GCM. So nothing is stored, no flood of denials evicts
// one, every node can read it, and the denied client cannot.

import { createCipheriv, createDecipheriv, hash } from "node:crypto";
import type { Cost, Decision } from "tidegate";
import { drawBytes, toIso, toMs } from "tidegate-control/base";
import type { Denial } from "./resources.ts";

/** A denial with its request. */
export type DeniedRequest = Denial &
  Pick<Decision, "policy" | "key"> & {
    readonly cost: Cost;
    readonly plan?: string | null | undefined;
  };

const URN = "urn:tidegate:denial:";
const PREFIX = "tgd_";
const CIPHER = "aes-256-gcm";
const NONCE_BYTES = 12;
const TAG = { authTagLength: 12 };
const FIELDS = [
  "policy",
  "key",
  "cost",
  "plan",
  "limitName",
  "limit",
  "remaining",
  "retryAfterMs",
  "source",
  "node",
  "revision",
] as (keyof DeniedRequest)[];

/** Returns the id as a URI, for the member `instance` of problem details. */
export function writeDenialId(secret: string, denial: DeniedRequest): string {
  const nonce = drawBytes(NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, hash("sha256", secret, "buffer"), nonce, TAG);
  const text = JSON.stringify([toMs(denial.at), ...FIELDS.map((name) => denial[name])]);
  const bytes = Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
  return URN + PREFIX + bytes.toString("base64url");
}

/** Reads an id, with or without the start of its URI. Returns undefined if it was not written with this secret. */
export function readDenialId(secret: string, id: string): DeniedRequest | undefined {
  const bytes = Buffer.from(id.trim().replace(URN, "").slice(PREFIX.length), "base64url");
  try {
    const nonce = bytes.subarray(0, NONCE_BYTES);
    const cipher = createDecipheriv(CIPHER, hash("sha256", secret, "buffer"), nonce, TAG);
    cipher.setAuthTag(bytes.subarray(-TAG.authTagLength));
    const text = Buffer.concat([
      cipher.update(bytes.subarray(NONCE_BYTES, -TAG.authTagLength)),
      cipher.final(),
    ]);
    const [atMs, ...values] = JSON.parse(text.toString());
    const fields = Object.fromEntries(FIELDS.map((name, index) => [name, values[index]]));
    return { at: toIso(atMs), ...fields } as DeniedRequest;
  } catch {
    return undefined;
  }
}
