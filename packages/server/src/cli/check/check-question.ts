// Converts the options of `tidegate check` into one request to the service. Each kind of request accepts only some
// options.

import { UsageError } from "../context.ts";

/** Options of `tidegate check`. At most one of them chooses the kind of request; the default is a check. */
export interface CheckOptions {
  readonly policy?: string;
  readonly key?: string;
  readonly cost?: number;
  readonly id?: string;
  readonly url: string;
  readonly json?: boolean;
  /** Return the decision without taking units. */
  readonly peek?: boolean;
  readonly reserve?: boolean;
  readonly ttl?: string;
  /** The id of the reservation. For `release` and `extend`: the id of the permit. */
  readonly settle?: string;
  readonly actual?: number;
  readonly refund?: boolean;
  readonly acquire?: boolean;
  readonly release?: string;
  readonly extend?: string;
  /** Requests in the form "POLICY=KEY". */
  readonly every?: readonly string[];
}

/** The kinds of requests. */
export type Kind = keyof typeof TAKEN;

/** A request to the service. `fields` is the query of a GET, or the body of a POST. */
export interface Question {
  readonly kind: Kind;
  readonly path: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

const EXTRAS = ["cost", "id", "ttl", "actual"] as const;
/** The extra options that each kind accepts. The option with the name of a kind chooses it. */
const TAKEN = {
  check: ["cost", "id"],
  peek: ["cost"],
  reserve: ["cost", "id", "ttl"],
  settle: ["actual"],
  refund: ["cost", "id"],
  acquire: ["cost", "id"],
  release: [] as string[],
  extend: [] as string[],
  every: ["cost", "id"],
};
const KINDS = Object.keys(TAKEN) as Kind[];

/** @throws UsageError if the options are wrong. */
export function questionOf(options: CheckOptions): Question {
  const kind = KINDS.find((name) => name !== "check" && options[name] !== undefined) ?? "check";
  const wrong = wrongIn(kind, options);
  if (wrong !== undefined) throw new UsageError(wrong);
  const { policy, key, cost, id } = options;
  if (kind === "every") {
    const requests = options.every!.map((part) => requestOf(part, cost));
    return { kind, path: "/v1/check-every", fields: { requests, id } };
  }
  // `tidegate check "" KEY` uses the default policy.
  const named = { ...(policy === "" ? {} : { policy }), key };
  const held = options.settle ?? options.release ?? options.extend;
  const { ttl, actual } = options;
  return {
    kind,
    path: kind === "peek" ? "/v1/status" : `/v1/${kind}`,
    fields: { ...named, cost, id: held ?? id, ttl, actual },
  };
}

function wrongIn(kind: Kind, options: CheckOptions): string | undefined {
  for (const extra of EXTRAS) {
    if (options[extra] === undefined || TAKEN[kind].includes(extra)) continue;
    const [only, ...others] = KINDS.filter((name) => TAKEN[name].includes(extra));
    return others.length === 0
      ? `--${extra} needs --${only}`
      : `--${extra} cannot be used with --${kind}`;
  }
  if (kind === "settle" && options.actual === undefined) {
    return "--settle needs --actual, the units actually used";
  }
  if (kind !== "every") {
    const missing = options.policy === undefined ? "policy" : "key";
    return options.key === undefined ? `missing required argument '${missing}'` : undefined;
  }
  if (options.policy !== undefined) {
    return "--every contains the policies and keys: leave POLICY and KEY out";
  }
  const part = options.every!.find((text) => !/^[^=]*=./s.test(text));
  return part === undefined
    ? undefined
    : `--every must be POLICY=KEY, such as api=user:42, got ${JSON.stringify(part)}`;
}

/** Parses "POLICY=KEY". Keys may contain "="; names of policies do not. */
function requestOf(part: string, cost: number | undefined): object {
  const at = part.indexOf("=");
  const policy = part.slice(0, at) || undefined;
  return { policy, key: part.slice(at + 1), cost };
}
