// SHA-256 (FIPS 180-4) of a string, without a promise. Web Crypto returns a promise, which a check in memory cannot
// await. The hash shortens long keys; it protects no secret.

import { nodeModule } from "./node-module.ts";

/** Returns the hash of a string in UTF-16LE, in base64url. UTF-8 would encode all lone surrogates alike. */
export function sha256(text: string): string {
  const native = nodeModule("crypto")?.createHash("sha256");
  return native?.update(text, "utf16le").digest("base64url") ?? portableSha256(text);
}

const PRIMES: number[] = [];
for (let number = 2; PRIMES.length < 64; number += 1) {
  if (PRIMES.every((prime) => number % prime !== 0)) PRIMES.push(number);
}
/** Sections 4.2.2 and 5.3.3: the first 32 bits of the fractions of roots. An Int32Array drops the other bits. */
const ROUND_CONSTANTS = Int32Array.from(PRIMES, (prime) => Math.cbrt(prime) * 2 ** 32);
const INITIAL_HASH = Int32Array.from(PRIMES.slice(0, 8), (prime) => Math.sqrt(prime) * 2 ** 32);

/** Like sha256(), in plain JavaScript. */
export function portableSha256(text: string): string {
  const length = 2 * text.length;
  const padded = new DataView(new ArrayBuffer(64 * Math.ceil((length + 9) / 64)));
  for (let at = 0; at < text.length; at += 1) padded.setUint16(2 * at, text.charCodeAt(at), true);
  padded.setUint8(length, 0x80);
  padded.setBigUint64(padded.byteLength - 8, BigInt(8 * length));
  const hash = INITIAL_HASH.slice();
  const words = new Int32Array(64);
  for (let block = 0; block < padded.byteLength; block += 64) {
    for (let at = 0; at < 16; at += 1) words[at] = padded.getInt32(block + 4 * at);
    compress(hash, words);
  }
  const bytes = [...hash].flatMap((word) => [24, 16, 8, 0].map((shift) => (word >>> shift) & 0xff));
  const base64 = btoa(String.fromCharCode(...bytes));
  return base64.replaceAll("+", "-").replaceAll("/", "_").replace("=", "");
}

const rotate = (word: number, bits: number) => (word >>> bits) | (word << (32 - bits));

/** Section 6.2.2: adds a block, the first 16 of `words`, to the hash. */
function compress(hash: Int32Array, words: Int32Array): void {
  for (let at = 16; at < 64; at += 1) {
    const far = words[at - 15]!;
    const near = words[at - 2]!;
    const sigma0 = rotate(far, 7) ^ rotate(far, 18) ^ (far >>> 3);
    const sigma1 = rotate(near, 17) ^ rotate(near, 19) ^ (near >>> 10);
    words[at] = words[at - 16]! + sigma0 + words[at - 7]! + sigma1;
  }
  let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = hash;
  for (let at = 0; at < 64; at += 1) {
    const sum0 = rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22);
    const sum1 = rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25);
    const t1 = h + sum1 + ((e & f) ^ (~e & g)) + ROUND_CONSTANTS[at]! + words[at]!;
    const t2 = sum0 + ((a & b) ^ (a & c) ^ (b & c));
    h = g;
    g = f;
    f = e;
    e = (d + t1) | 0;
    d = c;
    c = b;
    b = a;
    a = (t1 + t2) | 0;
  }
  hash.set([a, b, c, d, e, f, g, h].map((word, at) => hash[at]! + word));
}
