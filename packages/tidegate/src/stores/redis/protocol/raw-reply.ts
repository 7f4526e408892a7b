// Converts the reply to a batch, as a client returns it, into a list of numbers. The script sends either a list or, to
// a client that can return bytes, one string of doubles.

/**
 * Returns the items of a reply. They are numbers, except for the script's rare notes, which are strings that begin with
 * "!". For speed, the type hides those: a reader tests for a string only where the script may put one.
 */
export function readRawReply(reply: unknown): readonly number[] {
  return Array.isArray(reply) ? normalizeList(reply) : unpack(reply);
}

/** Some clients return numbers as Buffers or strings. For speed, the list is changed in place. */
function normalizeList(reply: unknown[]): number[] {
  for (let index = 0; index < reply.length; index += 1) {
    if (typeof reply[index] === "number") continue;
    const text = String(reply[index]);
    reply[index] = text[0] === "!" ? text : Number(text);
  }
  return reply as number[];
}

/** Returns the numbers of a packed reply, which is a string of doubles. */
function unpack(reply: unknown): number[] {
  // Not `instanceof`: under jsdom, a Buffer is no instance of the global Uint8Array.
  if (!ArrayBuffer.isView(reply)) {
    throw new Error(`the script returned ${typeof reply}, not a list`);
  }
  if (reply.byteLength % 8 !== 0) {
    throw new Error(`the script returned ${reply.byteLength} bytes, not numbers`);
  }

  const numbers = new Array<number>(reply.byteLength / 8);
  for (let index = 0; index < numbers.length; index += 1) {
    // Only a damaged value has a fraction. Cut it off, as Redis does in a reply that is a list.
    numbers[index] = Math.trunc((reply as Buffer).readDoubleLE(8 * index));
  }
  return numbers;
}
