// The backend of a scenario: it does the work of the requests that are allowed.

import { optional, type Schema, type SectionOf, section, whole, word } from "tidegate-schema";
import { span, toUs } from "./blocks.ts";

const entries = {
  /** Mean time that a worker needs for a request. */
  latency: span,
  /** "log-normal" (default): most requests take from half to twice the mean. "constant": all take the mean. */
  distribution: optional(word(["log-normal", "constant"])),
  /** Requests that it serves at once, 1 to 1,000. The others wait in one queue. Default: any number. */
  workers: optional(whole(1, 1_000)),
  /** Time after which a caller gives up. The backend still does the work. Default: 50 times `latency`. */
  timeout: optional(span),
};

/** A backend behind the nodes. With it, each request is reserved, served and settled. @interface */
export type BackendOptions = SectionOf<typeof entries>;

export const backend: Schema<BackendOptions> = section(entries, "{ latency: 20ms, workers: 10 }");

/** A backend with its defaults. */
export interface CheckedBackend extends Readonly<ReturnType<typeof completeBackend>> {}

export function completeBackend({ latency, distribution, workers, timeout }: BackendOptions) {
  const latencyUs = toUs(latency);
  const timeoutUs = timeout === undefined ? 50 * latencyUs : toUs(timeout);
  return { latencyUs, isConstant: distribution === "constant", workers, timeoutUs };
}
