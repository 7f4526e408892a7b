// The constants of HTTP/2 (RFC 9113) and its simplest header field, for clients that write raw frames.

/** Section 6. */
export const FRAME = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const FLAG = { ack: 1, endStream: 1, endHeaders: 4, padded: 8, priority: 0x20 } as const;

/** Section 6.5.2. */
export const SETTING = {
  headerTable: 1,
  enablePush: 2,
  maxStreams: 3,
  initialWindow: 4,
  maxFrame: 5,
  maxHeaderList: 6,
} as const;

/** Section 7. */
export const ERROR = {
  none: 0,
  protocol: 1,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

/** The head of a frame (section 4.1): three bytes for the payload's length, and then the fields of HEAD_OFFSET. */
export const HEAD_BYTES = 9;
export const HEAD_OFFSET = { type: 3, flags: 4, streamId: 5 } as const;

/** The largest payload that every peer accepts. */
export const MAX_FRAME = 16_384;
export const DEFAULT_WINDOW = 65_535;
export const MAX_WINDOW = 0x7fff_ffff;
export const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

/** A header field that is neither compressed nor stored (RFC 7541, section 6.2.2). */
export function literal(name: string, value: string): Buffer {
  return Buffer.concat([Buffer.from([0]), encodeString(name), encodeString(value)]);
}

function encodeString(text: string): Buffer {
  const length = text.length < 127 ? [text.length] : [127, ...varint(text.length - 127)];
  return Buffer.concat([Buffer.from(length), Buffer.from(text, "latin1")]);
}

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value % 128) + 128, ...varint(value >>> 7)];
}

/** Returns the payload of a frame that carries one number, such as the error code of a reset. */
export function uint32(value: number): Buffer {
  const payload = Buffer.alloc(4);
  payload.writeUInt32BE(value);
  return payload;
}
