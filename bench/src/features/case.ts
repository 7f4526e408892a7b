// The terms of the benchmark. A case is a feature through one interface on one input, and becomes a row of the table.

import type { RateLimiterRes } from "rate-limiter-flexible";
import { type Limit, type PolicyOptions, slidingWindow } from "tidegate";
import { count } from "../report/figures.ts";
import type { Verdict } from "../verify.ts";
import type { Server, ServerName } from "./server.ts";
import type { Target } from "./table.ts";

export const PLAIN = "plain check";
/** A limit that no measurement reaches. */
export const AMPLE = 1_000_000_000;

export interface Input {
  /** The number that makes the input small or large. */
  readonly size: number;
  /** The things that `size` counts. */
  readonly noun: string;
  /** The requests go through this many keys, one after another. */
  readonly keys: number;
  /** Default: that of the interface. */
  readonly inFlight?: number;
}

/** An interface that users call. */
export interface Via {
  readonly name: string;
  readonly inFlight: number;
  readonly server?: ServerName;
  /** Whose processor time counts. */
  readonly timed: "caller" | "server" | "both";
}

/** Whether a request was allowed. A peer's call may also reject with a denial. */
export type Outcome = boolean | Verdict | RateLimiterRes;

/** Sends one request for the key with this index. */
export type Call = (index: number) => Promise<Outcome>;

/** A case or its peer, ready for requests. */
export interface Subject {
  readonly call: Call;
  /** Replaces `verifyLimiter`, for a call that decides nothing. */
  trial?(): Promise<unknown>;
  /** Divides the time of a call that handles many keys. Default: 1. */
  readonly keysPerCall?: number;
  /** A server that the subject has started itself. */
  readonly serverPid?: number;
  /** Returns how many scripts it has sent to Redis so far. */
  countScripts?(): number;
}

export interface Setting {
  readonly checkout: string;
  readonly input: Input;
  /** The size of the limits. */
  readonly limit: number;
  /** No other subject has these keys. */
  readonly keys: readonly string[];
  /** A name for the subject's own tables and files. */
  readonly id: string;
  /** The server that the interface names. */
  readonly server: Server;
}

export type Open = (setting: Setting) => Promise<Subject>;

/**
 * With `"denied"`, each key spends a small limit first, and then no request may pass. With `"returned"`, the limit is
 * small too, so the row fails unless its units or permits come back.
 */
export type Expectation = "allowed" | "denied" | "returned";

export interface Case {
  readonly feature: string;
  readonly via: Via;
  readonly input: Input;
  readonly expects?: Expectation | undefined;
  readonly open: Open;
  readonly peer?: { readonly name: string; readonly open: Open } | undefined;
  /** The divisor of the column "÷ plain". Default: the case itself. */
  readonly plain?: Case | undefined;
  readonly target?: Target | undefined;
}

export function keys(size: number, noun = size === 1 ? "key" : "keys"): Input {
  return { size, noun, keys: size };
}

/** Returns the IP address of a caller, from the range that is reserved for benchmarks. */
export function addressOf(index: number): string {
  return `198.18.${index >> 8}.${index & 255}`;
}

export function alone(input: Input): Input {
  return { ...input, inFlight: 1 };
}

/** Returns the input of the plain check that has the same keys and as many requests in flight. */
export function plainInputOf(input: Input): Input {
  return { ...input, ...keys(input.keys) };
}

export function inFlightOf({ via, input }: Case): number {
  return input.inFlight ?? via.inFlight;
}

export function describeInput(measured: Case): string {
  const { size, noun } = measured.input;
  const inFlight = inFlightOf(measured);
  return `${count(size)} ${noun}${inFlight > 1 ? `, ${inFlight} in flight` : ""}`;
}

/** Identifies a case, also between processes. */
export function titleOf(measured: Case): string {
  return [measured.feature, measured.via.name, describeInput(measured)].join(" | ");
}

/** Returns the cases and their plain checks, each once. */
export function withPlainChecks(cases: readonly Case[]): Case[] {
  const all = cases.flatMap((measured) => [measured.plain ?? measured, measured]);
  return [...new Map(all.map((measured) => [titleOf(measured), measured])).values()];
}

/** The limit of the plain check: a sliding window, as in the first example. */
export function rateOf(limit: number): Limit {
  return slidingWindow({ name: "rate", limit, window: "1h" });
}

export function plainPolicy(limit: number): PolicyOptions {
  return { limits: [rateOf(limit)] };
}

/** With these options, a busy machine does not look like an outage, and a real outage fails the row. */
export function patiently(policy: PolicyOptions): PolicyOptions {
  return { timeout: "1s", onStoreFailure: "deny", ...policy };
}
