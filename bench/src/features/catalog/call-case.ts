// Describes a feature of a limiter, and combines it with the interfaces that support it.

import type { CheckRequest, Limiter, PolicyOptions } from "tidegate";
import {
  type Call,
  type Case,
  type Expectation,
  type Input,
  type Open,
  PLAIN,
  plainInputOf,
  plainPolicy,
  type Setting,
  type Subject,
} from "../case.ts";
import type { CreateFlexible } from "../interfaces/flexible.ts";
import type { LimiterVia, Policies } from "../interfaces/limiters.ts";
import type { Target } from "../table.ts";

export interface Context extends Setting {
  readonly limiter: Limiter;
  /** The name of the feature's policy. */
  readonly policy: string;
  /** Returns a new request for the key with this index. */
  request(index: number): CheckRequest;
}

/** Interfaces, the inputs for each of them, and the target of those rows. */
export type Combination = readonly [readonly LimiterVia[], readonly Input[], Target?];

export interface Feature {
  readonly name: string;
  readonly on: readonly Combination[];
  readonly expects?: Expectation;
  /** Default: that of the plain check. */
  readonly policy?: (limit: number) => PolicyOptions;
  readonly morePolicies?: Policies;
  /** Default: a check. */
  readonly open?: (context: Context) => Call | Subject | Promise<Call | Subject>;
  /** The same work with rate-limiter-flexible. */
  readonly flexible?: (create: CreateFlexible, setting: Setting) => Promise<Call>;
  readonly peer?: Case["peer"];
  /** The divisor, on the same input. Default: the plain check, on as many keys. */
  readonly plain?: Feature;
}

/** Returns the peer of a feature that is a `consume` with these options. */
export function consuming(options: object = {}): NonNullable<Feature["flexible"]> {
  return async (create, { keys }) => {
    const limiter = await create(options);
    return (index) => limiter.consume(keys[index]!);
  };
}

export const PLAIN_CHECK: Feature = { name: PLAIN, on: [], flexible: consuming() };

/** The service has all policies at once, in each size. So their names must differ. */
export function policiesOf({ name, policy = plainPolicy }: Feature, limit: number): Policies {
  return { [`${name.replace(/\W+/g, "-").replace(/^-|-$/g, "")}-${limit}`]: policy(limit) };
}

export function casesOf(feature: Feature): Case[] {
  return feature.on.flatMap(([vias, inputs, target]) =>
    vias.flatMap((via) => inputs.map((input) => ({ ...toCase(feature, via, input), target }))),
  );
}

export function toCase(feature: Feature, via: LimiterVia, input: Input): Case {
  return {
    feature: feature.name,
    via,
    input,
    expects: feature.expects,
    open: (setting) => open(feature, via, setting),
    peer: feature.peer ?? flexiblePeer(feature, via),
    plain: plainOf(feature, via, input),
  };
}

function plainOf(feature: Feature, via: LimiterVia, input: Input): Case | undefined {
  if (feature.plain !== undefined) return toCase(feature.plain, via, input);
  if (feature.name !== PLAIN) return toCase(PLAIN_CHECK, via, plainInputOf(input));
  return via.simpler && toCase(feature, via.simpler, input);
}

async function open(feature: Feature, via: LimiterVia, setting: Setting): Promise<Subject> {
  const policies = policiesOf(feature, setting.limit);
  const policy = Object.keys(policies)[0]!;
  const limiter = await via.open({ ...policies, ...feature.morePolicies }, setting);
  const request = (index: number) => ({ policy, key: setting.keys[index]! });

  const opened = await feature.open?.({ ...setting, limiter, policy, request });
  if (opened === undefined) return { call: (index) => limiter.check(request(index)) };
  return typeof opened === "function" ? { call: opened } : opened;
}

function flexiblePeer({ flexible }: Feature, via: LimiterVia): Case["peer"] {
  if (flexible === undefined || via.flexible === undefined) return undefined;
  const open: Open = async (setting) => ({
    call: await flexible(await via.flexible!(setting), setting),
  });
  return { name: "rate-limiter-flexible", open };
}
