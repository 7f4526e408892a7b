// The settings of HTTP/2: those that this server sends, and the one of the client that it needs.

import { ERROR, Http2Error, MAX_FRAME, MAX_WINDOW, SETTING } from "./frames.ts";
import { MAX_HEADER_BYTES } from "./head-cache.ts";

/** Calls in flight on one connection. */
export const MAX_STREAMS = 1_000;
/** Bytes that a client may send before it waits for WINDOW_UPDATE. */
export const STREAM_WINDOW = 262_144;
export const CONNECTION_WINDOW = 1_048_576;

/** A setting has a name of two bytes, and a value of four. */
const SETTING_BYTES = 6;
const VALUE_OFFSET = 2;
/** The length of a frame has 24 bits. */
const MAX_FRAME_LENGTH = 0xff_ffff;

/** The payload of the first SETTINGS frame. */
export const INITIAL_SETTINGS = encode([
  [SETTING.maxStreams, MAX_STREAMS],
  [SETTING.initialWindow, STREAM_WINDOW],
  [SETTING.maxHeaderList, MAX_HEADER_BYTES],
]);

function encode(settings: readonly (readonly [number, number])[]): Buffer {
  const payload = Buffer.alloc(settings.length * SETTING_BYTES);
  settings.forEach(([name, value], index) => {
    payload.writeUInt16BE(name, index * SETTING_BYTES);
    payload.writeUInt32BE(value, index * SETTING_BYTES + VALUE_OFFSET);
  });
  return payload;
}

/**
 * Checks a client's settings. Returns the window of new streams, or undefined if the client does not set it. The server
 * needs no other setting: it sends small frames, and compresses no headers.
 * @throws Http2Error if a setting is out of range.
 */
export function readInitialWindow(payload: Buffer): number | undefined {
  if (payload.length % SETTING_BYTES !== 0) {
    throw new Http2Error(ERROR.frameSize, "SETTINGS must have 6 bytes for each setting");
  }

  let window: number | undefined;
  for (let at = 0; at < payload.length; at += SETTING_BYTES) {
    const name = payload.readUInt16BE(at);
    const value = payload.readUInt32BE(at + VALUE_OFFSET);
    checkSetting(name, value);
    if (name === SETTING.initialWindow) window = value;
  }
  return window;
}

function checkSetting(name: number, value: number): void {
  if (name === SETTING.initialWindow && value > MAX_WINDOW) {
    throw new Http2Error(ERROR.flowControl, "the window is too large");
  }

  const isOutOfRange =
    (name === SETTING.enablePush && value > 1) ||
    (name === SETTING.maxFrame && (value < MAX_FRAME || value > MAX_FRAME_LENGTH));
  if (isOutOfRange) throw new Http2Error(ERROR.protocol, `setting ${name} cannot be ${value}`);
}
