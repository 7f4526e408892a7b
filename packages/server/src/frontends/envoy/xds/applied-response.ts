// Puts the limits of a control plane's response in force, and remembers the last response for which that has succeeded.

import { hash } from "node:crypto";
import { inSlices } from "tidegate-control/base";
import type { FrontendContext } from "../../frontend.ts";
import type { ImportedLimits } from "../ratelimit/ratelimit-import.ts";
import { importResources } from "./xds-import.ts";
import type { DiscoveryResponse } from "./xds-messages.ts";

const MAX_WARNINGS = 20;

/** Puts limits in force, and returns warnings about them. If it rejects, nothing has changed. */
export type ApplyLimits = (limits: ImportedLimits) => Promise<readonly string[]>;

interface Context extends Pick<FrontendContext, "logger" | "timers"> {
  /** Whether rules keep their settings for metrics and metadata. */
  readonly keepsExtras: boolean;
}

export class AppliedResponse {
  readonly #context: Context;
  readonly #apply: ApplyLimits;
  #last: { readonly digest: string; readonly warnings: readonly string[] } | undefined;

  constructor(context: Context, apply: ApplyLimits) {
    this.#context = context;
    this.#apply = apply;
  }

  /** The warnings about the last response that was applied. */
  get warnings(): readonly string[] {
    return this.#last?.warnings ?? [];
  }

  /** Rejects, and changes nothing, if the response is invalid. */
  async update(response: DiscoveryResponse): Promise<void> {
    // Envoy Gateway sends all limits again whenever the endpoints of any backend change.
    const digest = digestOf(response);
    if (digest === this.#last?.digest) return;

    const { keepsExtras, logger, timers } = this.#context;
    const limits = await inSlices(importResources(response, keepsExtras), timers);
    const warnings = [...limits.warnings, ...(await this.#apply(limits))];

    const sizes = { domains: limits.domains.size, policies: limits.policies.size };
    logger.info({ version: response.version, ...sizes }, "received limits over xDS");
    this.#last = { digest, warnings: shorten(warnings) };
  }
}

function shorten(warnings: readonly string[]): readonly string[] {
  const leftOut = warnings.length - MAX_WARNINGS;
  if (leftOut <= 0) return warnings;
  return [...warnings.slice(0, MAX_WARNINGS), `${leftOut} more rules have problems`];
}

/** Identifies the content of a response. It is sorted, because go-control-plane sends the resources in any order. */
function digestOf({ resources }: DiscoveryResponse): string {
  const digests = resources.map(
    ({ type, value }) => `${type} ${hash("sha256", Buffer.from(value))}`,
  );
  return hash("sha256", digests.sort().join());
}
