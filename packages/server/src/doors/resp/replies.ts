// Encodes replies. These types are the same in RESP2 and RESP3.

import { problemOf } from "../../http/problem.ts";

/** An encoded reply; a promise if the command must wait. */
export type Reply = string | Promise<string>;

export const OK = "+OK\r\n";

export function integer(value: number | boolean): string {
  return `:${Number(value)}\r\n`;
}

export function bulk(text: string): string {
  return `$${Buffer.byteLength(text)}\r\n${text}\r\n`;
}

/** @param message starts with a code such as "ERR". It may contain input, so line breaks are removed. */
export function failure(message: string): string {
  return `-${message.replace(/[\r\n]/g, " ")}\r\n`;
}

/** Converts an error to the reply that Redis clients expect. Internal errors also go to `unexpected`. */
export function failureOf(error: unknown, unexpected: (error: unknown) => void): string {
  const { status, detail } = problemOf(error, unexpected);
  if (status === 401) return failure(`NOAUTH ${detail.replace("Authorization: Bearer", "AUTH")}`);
  if (status === 403) return failure(`NOPERM ${detail}`);
  return failure(`ERR ${detail}`);
}
