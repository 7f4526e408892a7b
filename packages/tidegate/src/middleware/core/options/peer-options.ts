// Explains how to replace the options of another rate limiter, the "peer", all in one error. The table of a peer stands
// beside its framework, so that no other bundle has it. It is read only after our own validation has failed.

import { TidegateError } from "../../../errors.ts";
import { formatPeriod } from "../../../options/duration.ts";
import { tryParseDuration } from "../../../options/duration-text.ts";
import { asRecord } from "../../../platform/untyped.ts";

type Options = Record<string, unknown>;

/** Our options as code, such as `limit: 5`, or else a sentence. */
export type Replacement = string | { readonly advice: string };

export interface Peer {
  readonly name: string;
  /** Wraps the call of `limitRequests()` in the framework's own. */
  readonly mount: (call: string) => string;
  /** Its default for `limit`. Both peers have a window of a minute. */
  readonly defaultLimit: number;
  /** Returns a replacement for each of its options, whether set or not. Undefined if we take the option as it is. */
  replace(options: Options): Record<string, Replacement | undefined>;
}

export const REMOVE: Replacement = { advice: "remove it" };

/**
 * Returns the result of `create`. If that throws, and the options are those of the peer, the error lists them all.
 */
export function withPeerAdvice<Result>(peer: Peer, given: unknown, create: () => Result): Result {
  try {
    return create();
  } catch (error) {
    const options = asRecord(given);
    const changes = listChanges(peer, options);
    if (changes.length === 0) throw error;

    const call = peer.mount(`limitRequests({ ${writeLimit(peer, options)} })`);
    const start = options.limiter === undefined ? `Write ${call}, and change` : "Change";
    throw changesError(`These options belong to ${peer.name}. ${start} them like this:`, changes);
  }
}

export type Change = readonly [option: string, replacement: Replacement];

/** Returns the options that must change, in the order in which they are written. */
export function listChanges(peer: Peer, options: Options): Change[] {
  const table = new Map(Object.entries(peer.replace(options)));
  return Object.keys(options).flatMap((option): Change[] => {
    const replacement = table.get(option);
    return replacement === undefined ? [] : [[option, replacement]];
  });
}

export function changesError(
  sentence: string,
  changes: readonly Change[],
  field = changes[0]?.[0],
) {
  // Options with the same replacement share a line, as `message` and `statusCode` do.
  const byText = Map.groupBy(changes, ([, replacement]) =>
    typeof replacement === "string" ? replacement : `(${replacement.advice})`,
  );
  const lines = [...byText].map(
    ([text, group]) => `  ${group.map(([option]) => option).join(", ")} -> ${text}`,
  );
  return new TidegateError("INVALID_OPTION", [sentence, ...lines].join("\n"), { field });
}

/** Returns the two options that we require, and for which the peers have defaults. */
function writeLimit({ defaultLimit }: Peer, options: Options): string {
  const { limit = options.max ?? defaultLimit, window = options.windowMs ?? options.timeWindow } =
    options;
  return `limit: ${toCode(limit, "limit")}, window: ${toWindow(window ?? "1m")}`;
}

/** Returns a number or a text as code. Any other value, such as a function, stands as the variable `name`. */
export function toCode(value: unknown, name: string): string {
  const isShort = typeof value === "string" && value.length <= 200;
  return isShort || typeof value === "number" ? JSON.stringify(value) : name;
}

/** Returns milliseconds, or a text such as "1 minute", as code for the option `window`. */
export function toWindow(value: unknown): string {
  const reading = tryParseDuration(Number(value) > 0 ? `${value}ms` : value);
  return `"${reading.kind === "duration" ? formatPeriod(1_000 * reading.milliseconds) : "1m"}"`;
}
