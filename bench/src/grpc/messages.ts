// Encodes the requests of tidegate.v1.RateLimiter by hand, before the measurement starts.

/** Encodes a CheckLimitRequest without a cost. Policy and key must be shorter than 128 bytes. */
export function encodeCheck(policy: string, key: string): Buffer {
  const field = (tag: number, value: string) =>
    Buffer.concat([Buffer.from([tag, Buffer.byteLength(value)]), Buffer.from(value)]);
  return Buffer.concat([field(0x0a, policy), field(0x12, key)]);
}

/** Encodes a CheckLimitsRequest. */
export function encodeBatch(policy: string, keys: readonly string[], cost?: number): Buffer {
  return Buffer.concat(
    keys.flatMap((key) => {
      const check =
        cost === undefined ? encodeCheck(policy, key) : encodeFields([policy, key, cost]);
      return [Buffer.from([0x0a, check.length]), check];
    }),
  );
}

/**
 * Reads from a CheckLimitsResponse which requests were allowed. Writes them to `allowed`, starting at index `from`.
 */
export function readAllowed(message: Buffer, allowed: Uint8Array, from: number): number {
  let place = from;
  for (let at = 0; at < message.length; place += 1) {
    if (message[at] !== 0x0a) throw new Error("the response is not a list of decisions");
    let length = 0;
    let shift = 0;
    do {
      at += 1;
      length += (message[at]! & 0x7f) << shift;
      shift += 7;
    } while (message[at]! >= 0x80);
    at += 1;
    // The first field is `allowed`. It is left out if false.
    allowed[place] = message[at] === 0x08 && message[at + 1] === 1 ? 1 : 0;
    at += length;
  }
  return place - from;
}

/** Returns `remaining` of each decision in a CheckLimitsResponse. */
export function readRemaining(message: Buffer): number[] {
  const remaining: number[] = [];
  let at = 0;
  const readVarint = (): number => {
    const byte = message[at]!;
    at += 1;
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * readVarint();
  };
  while (at < message.length) {
    const [tag, value] = [readVarint(), readVarint()];
    // A decision begins, and its fields follow. Field 6 is left out if it is 0.
    if (tag === 0x0a) remaining.push(0);
    else if (tag === 0x30) remaining[remaining.length - 1] = value;
    else if ((tag & 7) === 2) at += value;
  }
  return remaining;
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
