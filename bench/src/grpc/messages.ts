// Encodes the requests of tidegate.v1.RateLimiter by hand, before the measurement starts.

/** Encodes a CheckLimitRequest without a cost. Policy and key must be shorter than 128 bytes. */
export function encodeCheck(policy: string, key: string): Buffer {
  const field = (tag: number, value: string) =>
    Buffer.concat([Buffer.from([tag, Buffer.byteLength(value)]), Buffer.from(value)]);
  return Buffer.concat([field(0x0a, policy), field(0x12, key)]);
}

/** Encodes a CheckLimitsRequest. */
export function encodeBatch(policy: string, keys: readonly string[]): Buffer {
  return Buffer.concat(
    keys.flatMap((key) => {
      const check = encodeCheck(policy, key);
      return [Buffer.from([0x0a, check.length]), check];
    }),
  );
}

/** Adds gRPC's five-byte prefix: not compressed, and the length. */
export function framed(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/**
 * Encodes a message of any service: the values of its fields 1, 2, and so on. Numbers are at most 2^53, strings and
 * messages shorter than 128 bytes.
 */
export function encodeFields(values: readonly (string | number | Buffer)[]): Buffer {
  return Buffer.concat(
    values.map((value, index) => {
      const tag = (index + 1) << 3;
      if (typeof value === "number") return Buffer.from([tag, ...varint(value)]);
      const bytes = Buffer.from(value);
      return Buffer.concat([Buffer.from([tag | 2, bytes.length]), bytes]);
    }),
  );
}

function varint(value: number): number[] {
  return value < 0x80 ? [value] : [(value % 0x80) | 0x80, ...varint(Math.floor(value / 0x80))];
}
