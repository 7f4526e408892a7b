// A policy that hashes credentials decides under the hash. A caller still gets back the key that it has passed, so
// that it can match results to its requests.

import type { KeyRequest } from "tidegate";
import { countedKey } from "tidegate/internal/options";
import type { PlainKeys } from "./plain-keys.ts";

/** A decision, or the usage of a key. */
interface KeyResult {
  readonly policy: string;
  readonly key: string;
  readonly parts?: unknown;
}

/** Returns a function that puts the keys of these requests into their result; undefined if no key is hashed. */
export function createKeyRestorer(
  plainKeys: PlainKeys,
  requests: readonly KeyRequest[],
): (<Result>(result: Result) => Result) | undefined {
  if (!requests.some(plainKeys.mayHash)) return undefined;

  const givenKeys = new Map<string, string>();
  for (const request of requests.filter(plainKeys.mayHash)) {
    givenKeys.set(plainKeys.idOf(request), countedKey(request.key));
  }

  function restore(result: unknown): unknown {
    if (Array.isArray(result)) return result.map(restore);
    if (!hasKey(result)) return result;

    const key = givenKeys.get(plainKeys.idOf(result)) ?? result.key;
    return result.parts ? { ...result, key, parts: restore(result.parts) } : { ...result, key };
  }
  return <Result>(result: Result) => restore(result) as Result;
}

function hasKey(result: unknown): result is KeyResult {
  return typeof result === "object" && result !== null && "key" in result;
}
