// The frames of HTTP/2 (RFC 9113): their constants, and the fields that several frame types share.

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
export const PRIORITY_BYTES = 5;

/** The stream id of frames that concern the whole connection. */
export const CONNECTION_ID = 0;
export const MAX_STREAM_ID = 0x7fff_ffff;

/** The largest payload that this server receives and sends: the default of HTTP/2, which every peer accepts. */
export const MAX_FRAME = 16_384;
export const DEFAULT_WINDOW = 65_535;
export const MAX_WINDOW = 0x7fff_ffff;
export const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
export const NO_BYTES: Buffer = Buffer.alloc(0);

/** An error of the client that ends its connection, with its code for GOAWAY. */
export class Http2Error extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export function protocolError(reason: string): Http2Error {
  return new Http2Error(ERROR.protocol, reason);
}

export function hasFlag(flags: number, flag: number): boolean {
  return (flags & flag) !== 0;
}

/** Reads a stream id or a window increment. The first of their 32 bits is not part of the number. */
export function readUint31(buffer: Buffer, at: number): number {
  return buffer.readUInt32BE(at) & 0x7fff_ffff;
}

/** With FLAG.padded, a payload starts with one byte that tells the length of the padding at its end (section 6.1). */
export function readPaddingLength(buffer: Buffer, from: number, end: number): number {
  return from < end ? buffer.readUInt8(from) : 0;
}

/** Priorities are ignored, but a stream must not be its own parent (RFC 7540, section 5.3.1). */
export function checkPriority(buffer: Buffer, at: number, streamId: number): void {
  if (readUint31(buffer, at) === streamId) throw protocolError("a stream depends on itself");
}
