// The backend of a scenario: it does the work of the requests that are allowed.

import { optional, type Schema, type SectionOf, section, word } from "tidegate-schema";
import { span, toUs } from "./shared-schemas.ts";

const entries = {
  /** Mean time that a request takes. */
  latency: span,
  /** "log-normal" (default): most requests take from half to twice the mean. "constant": all take the mean. */
  distribution: optional(word(["log-normal", "constant"])),
};

/** A backend behind the nodes. With it, each request is reserved, served and settled. */
export type BackendOptions = SectionOf<typeof entries>;

export const backend: Schema<BackendOptions> = section(entries, "{ latency: 20ms }");

/** A backend with its defaults. */
export interface CheckedBackend extends Readonly<ReturnType<typeof completeBackend>> {}

export function completeBackend({ latency, distribution }: BackendOptions) {
  const latencyUs = toUs(latency);
  return { latencyUs, longestUs: 50 * latencyUs, isConstant: distribution === "constant" };
}
