// Encodes and decodes the few Protobuf messages of the benchmarks by hand, so that they need no schemas of other
// services.

export const CHECK_LIMIT_PATH = "/tidegate.v1.RateLimiter/CheckLimit";
export const CHECK_LIMITS_PATH = "/tidegate.v1.RateLimiter/CheckLimits";

/** gRPC's prefix of a message has a compression flag and the length. */
export const PREFIX_BYTES = 5;

const VARINT = 0;
const LENGTH_DELIMITED = 2;

type Value = string | number | Buffer;

/** Encodes a CheckLimitRequest without a cost. */
export function encodeCheck(policy: string, key: string): Buffer {
  return encodeFields([policy, key]);
}

/** Encodes a CheckLimitsRequest. */
export function encodeBatch(policy: string, keys: readonly string[]): Buffer {
  return Buffer.concat(keys.map((key) => encodeField(1, encodeCheck(policy, key))));
}

/** Reads `allowed`, the first field of a decision of Tidegate or throttlecrab. */
export function isAllowed(decision: Buffer): boolean {
  return decodeFields(decision)[1] === 1;
}

/** Reads a CheckLimitsResponse, and returns whether its last check was allowed. */
export function isLastAllowed(response: Buffer): boolean {
  return isAllowed(decodeFields(response)[1] as Buffer);
}

/** Adds gRPC's prefix to a message. */
export function framed(message: Buffer): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** Encodes a message from the values of its fields 1, 2, and so on. */
export function encodeFields(values: readonly Value[]): Buffer {
  return Buffer.concat(values.map((value, index) => encodeField(index + 1, value)));
}

/** Encodes one field, whose number must be below 16. */
export function encodeField(field: number, value: Value): Buffer {
  if (typeof value === "number") return Buffer.from([(field << 3) | VARINT, ...varint(value)]);
  const bytes = Buffer.from(value);
  const head = Buffer.from([(field << 3) | LENGTH_DELIMITED, ...varint(bytes.length)]);
  return Buffer.concat([head, bytes]);
}

/** Decodes a message of integers, strings and messages. Returns the last value of each field, by the field's number. */
export function decodeFields(message: Buffer): Record<number, number | Buffer> {
  let offset = 0;
  const readVarint = (): number => {
    const byte = message.readUInt8(offset);
    offset += 1;
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * readVarint();
  };

  const fields: Record<number, number | Buffer> = {};
  while (offset < message.length) {
    const tag = readVarint();
    const valueOrLength = readVarint();
    if ((tag & 7) === VARINT) {
      fields[tag >> 3] = valueOrLength;
    } else {
      fields[tag >> 3] = message.subarray(offset, offset + valueOrLength);
      offset += valueOrLength;
    }
  }
  return fields;
}

function varint(value: number): number[] {
  return value < 0x80 ? [value] : [(value % 0x80) | 0x80, ...varint(Math.floor(value / 0x80))];
}
