// The id of a denial is the denial itself, encrypted with AES-256-GCM. So nothing is stored, no flood of denials evicts
// one, every node can read it, and the denied client cannot.

import { createCipheriv, createDecipheriv, hash } from "node:crypto";
import type { Cost, Decision } from "tidegate";
import { drawBytes, toIso, toMs } from "tidegate-control/base";
import type { Denial } from "./reports/explanation-resources.ts";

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
const TAG_BYTES = 12;
const CIPHER_OPTIONS = { authTagLength: TAG_BYTES };

/** The order of the values in an id, after its time. Nodes of other versions read it, so add new ones at the end. */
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
  const json = JSON.stringify([toMs(denial.at), ...FIELDS.map((name) => denial[name])]);
  return URN + PREFIX + encrypt(secret, json).toString("base64url");
}

/** Reads an id, with or without the start of its URI. Returns undefined if it was not written with this secret. */
export function readDenialId(secret: string, id: string): DeniedRequest | undefined {
  const bytes = Buffer.from(id.trim().replace(URN, "").slice(PREFIX.length), "base64url");
  try {
    const [atMs, ...values] = JSON.parse(decrypt(secret, bytes));
    const fields = Object.fromEntries(FIELDS.map((name, index) => [name, values[index]]));
    return { at: toIso(atMs), ...fields } as DeniedRequest;
  } catch {
    return undefined;
  }
}

/** Returns the nonce, the ciphertext and the authentication tag, in this order. */
function encrypt(secret: string, text: string): Buffer {
  const nonce = drawBytes(NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, deriveKey(secret), nonce, CIPHER_OPTIONS);
  return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
}

/** @throws Error if the bytes were changed, or encrypted with another secret. */
function decrypt(secret: string, bytes: Buffer): string {
  const nonce = bytes.subarray(0, NONCE_BYTES);
  const ciphertext = bytes.subarray(NONCE_BYTES, -TAG_BYTES);

  const decipher = createDecipheriv(CIPHER, deriveKey(secret), nonce, CIPHER_OPTIONS);
  decipher.setAuthTag(bytes.subarray(-TAG_BYTES));
  return Buffer.concat([decipher.update(ciphertext), decipher.final()]).toString();
}

function deriveKey(secret: string): Buffer {
  return hash("sha256", secret, "buffer");
}
