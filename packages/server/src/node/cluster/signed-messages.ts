// Signs the JSON messages that gossip peers exchange beside their counts. A message is an HMAC-SHA256 and its body.
// The HMAC also covers a context that is not sent, so that a message is valid only for one purpose.

import { createHmac, timingSafeEqual } from "node:crypto";

const SIGNATURE_BYTES = 32;

export function sign(secret: string, context: Uint8Array, message: object): Buffer {
  const body = Buffer.from(JSON.stringify(message));
  return Buffer.concat([computeHmac(secret, context, body), body]);
}

/** @throws Error unless one of the secrets has signed the message in this context. */
export function verify<Message>(
  secrets: readonly string[],
  context: Uint8Array,
  bytes: Uint8Array,
): Message {
  const body = bytes.subarray(SIGNATURE_BYTES);
  const hasSigned = (secret: string) =>
    timingSafeEqual(computeHmac(secret, context, body), signatureOf(bytes));
  if (body.length === 0 || !secrets.some(hasSigned)) {
    throw new Error("the signature is wrong: is peers.secret the same on all nodes?");
  }
  return JSON.parse(new TextDecoder().decode(body));
}

export function signatureOf(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(0, SIGNATURE_BYTES);
}

function computeHmac(secret: string, context: Uint8Array, body: Uint8Array): Buffer {
  return createHmac("sha256", secret).update(context).update(body).digest();
}
