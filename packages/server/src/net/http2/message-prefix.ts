// gRPC puts five bytes before each message: one for the compression, and four for the length.

export const PREFIX_BYTES = 5;

/** Puts the prefix before a message that is not compressed. */
export function prefixed(message: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  bytes[0] = 0;
  bytes.writeUInt32BE(message.length, 1);
  message.copy(bytes, PREFIX_BYTES);
  return bytes;
}
