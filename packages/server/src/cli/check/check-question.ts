// Converts the options of `tidegate check` into one request to the service.

import type { Cost } from "tidegate";
import { UsageError } from "../context.ts";

/** Options of `tidegate check`. At most one of them chooses the kind of request; the default is a check. */
export interface CheckArguments {
  readonly policy?: string;
  readonly key?: string;
  readonly cost?: Cost;
  readonly plan?: string;
  readonly priority?: string;
  readonly id?: string;
  readonly url: string;
  readonly json?: boolean;
  /** Return the decision without taking units. */
  readonly peek?: boolean;
  /** Requests in the form "POLICY=KEY". */
  readonly every?: readonly string[];
}

/** A request to the service. `fields` is its body. */
export interface CheckQuestion {
  readonly kind: "check" | "peek" | "every";
  readonly path: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** @throws UsageError if the options are wrong. */
export function questionOf(options: CheckArguments): CheckQuestion {
  const wrong = wrongIn(options);
  if (wrong !== undefined) throw new UsageError(wrong);
  const { policy, key, cost, plan, priority, id, peek, every } = options;
  if (every !== undefined) {
    const requests = every.map((part) => ({ ...requestOf(part), cost, plan, priority }));
    return { kind: "every", path: "/v1/check", fields: { requests, id } };
  }
  // `tidegate check "" KEY` uses the default policy.
  const fields = { policy: policy || undefined, key, cost, plan, priority, id };
  return peek
    ? { kind: "peek", path: "/v1/peek", fields }
    : { kind: "check", path: "/v1/check", fields };
}

function wrongIn({ policy, key, id, peek, every }: CheckArguments): string | undefined {
  if (peek && id !== undefined) return "--id cannot be used with --peek";
  if (every === undefined) {
    const missing = policy === undefined ? "policy" : "key";
    return key === undefined ? `missing required argument '${missing}'` : undefined;
  }
  if (policy !== undefined)
    return "--every contains the policies and keys: leave POLICY and KEY out";
  const part = every.find((text) => !/^[^=]*=./s.test(text));
  return part === undefined
    ? undefined
    : `--every must be POLICY=KEY, such as api=user:42, got ${JSON.stringify(part)}`;
}

/** Parses "POLICY=KEY". Keys may contain "="; names of policies do not. */
function requestOf(part: string): object {
  const at = part.indexOf("=");
  const policy = part.slice(0, at) || undefined;
  return { policy, key: part.slice(at + 1) };
}
