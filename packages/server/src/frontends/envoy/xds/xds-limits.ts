// Keeps the limits of `envoy.xds` beside those of the file. The client is loaded only if that section is set.

import { isDeepStrictEqual } from "node:util";
import { show } from "tidegate/internal/options";
import type { Amend, CommonSettings } from "../../frontend.ts";
import { proxyProblems } from "../../proxy-policy.ts";
import { withImported } from "../check-envoy.ts";
import type { EnvoySettings } from "../envoy-settings.ts";
import type { ImportedLimits } from "../ratelimit/ratelimit-import.ts";
import type { XdsSettings } from "../xds-settings.ts";
import type { XdsContext } from "./xds-client.ts";

export class XdsLimits {
  readonly #context: Omit<XdsContext, "hasLimits">;
  readonly #amend: Amend<EnvoySettings & CommonSettings>;
  readonly #stopped = new AbortController();
  #following = new AbortController();
  #xds: XdsSettings | undefined;
  #hasLimits = false;

  constructor(
    context: Omit<XdsContext, "hasLimits">,
    amend: Amend<EnvoySettings & CommonSettings>,
  ) {
    this.#context = context;
    this.#amend = amend;
  }

  /** Whether there is a control plane, and it has not sent limits yet. */
  get isWaiting(): boolean {
    return this.#xds !== undefined && !this.#hasLimits;
  }

  /** After a change of the settings, the last limits stay until the new server answers. */
  async follow(xds: XdsSettings | undefined): Promise<void> {
    if (isDeepStrictEqual(xds, this.#xds)) return;
    this.#following.abort();
    this.#xds = xds;
    this.#following = new AbortController();
    this.#context.node.control.problems.set("xds", []);
    this.#hasLimits &&= xds !== undefined;
    if (xds === undefined) this.#context.tried();
    // Otherwise the old limits would return with the section.
    if (xds === undefined) return this.#amend(() => ({}));
    const signal = AbortSignal.any([this.#following.signal, this.#stopped.signal]);
    const { XdsClient } = await import("./xds-client.ts");
    const apply = async (limits: ImportedLimits) => (signal.aborted ? [] : this.#apply(limits));
    const context = { ...this.#context, hasLimits: () => this.#hasLimits };
    await new XdsClient(context, xds, apply, signal).run();
  }

  stop(): void {
    this.#stopped.abort();
  }

  async #apply(limits: ImportedLimits): Promise<string[]> {
    let warnings: string[] = [];
    await this.#amend((file) => {
      if (file.envoy?.xds === undefined) return {};
      warnings = Object.keys(file.envoy.domains)
        .filter((name) => limits.domains.has(name))
        .map(
          (name) =>
            `the domain ${show(name)} from xDS is skipped: the configuration file also defines it`,
        );
      for (const [name, options] of Object.entries(file.policies)) {
        const uses = limits.policies.has(name) ? [{ path: [] }] : [];
        for (const problem of proxyProblems({ name, options, coordination: "local" }, uses))
          warnings.push(
            `policies.${name} replaces a policy from xDS, and must be ${problem.expected}`,
          );
      }
      return withImported(file, limits);
    });
    this.#hasLimits = true;
    return warnings;
  }
}
