// Reads a file whose size is limited. The size is checked first, so that a wrong file costs neither time nor memory.

import { closeSync, fstatSync, openSync, readFileSync, readSync, statSync } from "node:fs";

const MIB = 2 ** 20;
const CHUNK_BYTES = 65_536;

/** For the main file and each `overridesFile`. Twice the size of all changes made at run time, so an export fits. */
export const MAX_FILE_BYTES = 256 * MIB;

/** For a file with certificates, a key or a password. A bundle of all public authorities has about 200 KiB. */
export const MAX_CREDENTIAL_BYTES = 8 * MIB;

/**
 * Call it before such a file is read as text.
 * @throws Error for whyUnreadable().
 */
export function requireCredentialSize(path: string): void {
  requireSize(MAX_CREDENTIAL_BYTES, statSync(path).size);
}

/** @throws Error for whyUnreadable(). */
export function readFileUpTo(maxBytes: number, path: string): Buffer {
  const file = openSync(path, "r");
  try {
    const stats = fstatSync(file);
    if (!stats.isFile()) return readPipe(maxBytes, file);

    requireSize(maxBytes, stats.size);
    return readFileSync(file);
  } finally {
    closeSync(file);
  }
}

/** A pipe has no size, and may never end. */
function readPipe(maxBytes: number, file: number): Buffer {
  const chunk = Buffer.alloc(CHUNK_BYTES);
  const parts: Buffer[] = [];
  let bytes = 0;
  for (let length = readSync(file, chunk); length > 0; length = readSync(file, chunk)) {
    bytes += length;
    requireSize(maxBytes, bytes);
    parts.push(Buffer.from(chunk.subarray(0, length)));
  }
  return Buffer.concat(parts);
}

/** @throws Error for whyUnreadable(). */
export async function readStreamUpTo(
  maxBytes: number,
  stream: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for await (const part of stream) {
    bytes += part.length;
    requireSize(maxBytes, bytes);
    parts.push(part);
  }
  return Buffer.concat(parts);
}

function requireSize(maxBytes: number, bytes: number): void {
  if (bytes > maxBytes) throw new Error(`it has more than ${maxBytes / MIB} MiB`);
}
