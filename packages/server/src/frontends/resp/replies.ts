// Encodes replies. These types are the same in RESP2 and RESP3.

import { TokenNeeded } from "../../access/rejections.ts";
import { toProblemError } from "../../base/problem.ts";

/** An encoded reply; a promise if the command must wait. */
export type RespReply = string | Promise<string>;

export const OK = "+OK\r\n";

export function integer(value: number | boolean): string {
  return `:${Number(value)}\r\n`;
}

export function bulk(text: string): string {
  return `$${Buffer.byteLength(withBinary(text))}\r\n${text}\r\n`;
}

/** Restores the bytes of binary arguments, which CommandReader has turned into lone surrogates. */
export function withBinary(text: string): string | Buffer {
  if (text.isWellFormed()) return text;
  const bytes = Buffer.allocUnsafe(Buffer.byteLength(text));
  let end = 0;
  for (const character of text) {
    const code = character.codePointAt(0)!;
    const isByte = code < 0x80 || (code >= 0xdc80 && code <= 0xdcff);
    end = isByte ? bytes.writeUInt8(code & 0xff, end) : end + bytes.write(character, end);
  }
  return bytes.subarray(0, end);
}

/** @param message starts with a code such as "ERR". It may contain input, so line breaks are removed. */
export function failure(message: string): string {
  return `-${message.replace(/[\r\n]/g, " ")}\r\n`;
}

/** Converts an error to the reply that Redis clients expect. Internal errors also go to `unexpected`. */
export function encodeFailure(error: unknown, unexpected: (error: unknown) => void): string {
  const { kind, message } =
    error instanceof TokenNeeded ? error.sentAs("AUTH") : toProblemError(error, unexpected);
  const code = kind === "unauthenticated" ? "NOAUTH" : kind === "forbidden" ? "NOPERM" : "ERR";
  return failure(`${code} ${message}`);
}
