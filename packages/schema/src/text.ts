// The entry point "tidegate-schema/text": turns the bytes of a file into text, and text into lines.

import { isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";
import { DecodeStream, decodeBuffer } from "encoding-sniffer";

/** UTF-8, unless a byte order mark names another encoding. The longest mark has three bytes. */
const DECODING = { userEncoding: "utf-8", maxBytes: 3 };
export const MAX_LINE_LENGTH = 16 * 2 ** 20;

/** Decoding puts this character in the place of invalid bytes. */
export const REPLACEMENT = "\ufffd";
/** The end of a sentence about a value or a line with invalid bytes. */
export const HAS_INVALID_BYTES = "has bytes that are not UTF-8: save the file as UTF-8";

export function decodeText(bytes: Uint8Array): string {
  return decodeBuffer(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), DECODING);
}

/** Like decodeText(), for chunks. */
export function createDecoder(): DecodeStream {
  return new DecodeStream(DECODING);
}

export function readTextFile(path: string): string {
  return decodeText(readFileSync(path));
}

/** In valid UTF-8, the replacement character is one like any other. */
export function hasInvalidBytes(bytes: Uint8Array, text: string): boolean {
  return text.includes(REPLACEMENT) && !isUtf8(bytes);
}

export interface Line {
  readonly text: string;
  /** The first line is 1. */
  readonly number: number;
  /** LF, CRLF or CR. The last line may have none. */
  readonly lineBreak: string;
}

/** Receives a text in pieces of any size. */
export interface TextSink {
  write(piece: string): void;
  end(): void;
}

/** Calls `onLine` for each line, also for a blank one. The sink throws if a line is too long. */
export function splitLines(onLine: (line: Line) => void): TextSink {
  let rest = "";
  let number = 0;

  function emit(text: string, lineBreak: string): void {
    number += 1;
    onLine({ text, number, lineBreak });
  }

  function write(piece: string): void {
    const text = rest + piece;
    // A CR at the end of a piece may be the first half of a CRLF.
    const lineBreaks = /\r\n|\n|\r(?!$)/g;
    lineBreaks.lastIndex = Math.max(0, rest.length - 1);

    let start = 0;
    for (let match = lineBreaks.exec(text); match !== null; match = lineBreaks.exec(text)) {
      emit(text.slice(start, match.index), match[0]);
      start = lineBreaks.lastIndex;
    }

    rest = text.slice(start);
    if (rest.length > MAX_LINE_LENGTH) throw new LineTooLong(number + 1);
  }

  function end(): void {
    if (rest !== "") emit(rest.replace(/\r$/, ""), "");
  }

  return { write, end };
}

export class LineTooLong extends Error {
  readonly line: number;

  constructor(line: number) {
    super(`line ${line} is longer than ${MAX_LINE_LENGTH} characters`);
    this.line = line;
  }
}
