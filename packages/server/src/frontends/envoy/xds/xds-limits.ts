// Adds the limits of a control plane to those of the configuration file. It runs one XdsClient for the current
// `envoy.xds`, and replaces the client if a reload changes that section. The client's code is loaded on demand.

import { isDeepStrictEqual } from "node:util";
import { show } from "tidegate/internal/options";
import type { Amend, CommonSettings } from "../../frontend.ts";
import { proxyProblems } from "../../proxy-policy.ts";
import type { EnvoySettings } from "../envoy-settings.ts";
import { withImported } from "../imported-limits.ts";
import type { ImportedLimits } from "../ratelimit/ratelimit-import.ts";
import type { XdsContext } from "./xds-client.ts";
import type { XdsSettings } from "./xds-settings.ts";

type Settings = EnvoySettings & CommonSettings;
type Context = Omit<XdsContext, "hasLimits">;

/** An amendment replaces the one before it, so this one removes the limits of the control plane. */
const ADD_NOTHING = () => ({});
/** Stands for a rule without options, which demands only that Envoy can enforce the algorithms of its policy. */
const PLAIN_RULE = { path: [] };

export class XdsLimits {
  readonly #context: Context;
  readonly #amend: Amend<Settings>;
  /** Aborted when the service stops. It also ends a client that a later reload starts. */
  readonly #shutdown = new AbortController();
  /** The current control plane, with the means to end its client. */
  #source: { readonly xds: XdsSettings; readonly stopClient: AbortController } | undefined;
  #hasLimits = false;

  constructor(context: Context, amend: Amend<Settings>) {
    this.#context = context;
    this.#amend = amend;
  }

  /** Whether there is a control plane, and no limits have arrived yet. */
  get isWaiting(): boolean {
    return this.#source !== undefined && !this.#hasLimits;
  }

  /**
   * Switches to a control plane, or to none. The last limits stay until a new server sends its own.
   * The promise lasts as long as the new client runs, so do not await it.
   */
  async follow(xds: XdsSettings | undefined): Promise<void> {
    if (isDeepStrictEqual(xds, this.#source?.xds)) return;

    this.#source?.stopClient.abort();
    this.#source = xds === undefined ? undefined : { xds, stopClient: new AbortController() };
    this.#context.node.control.problems.set("xds", []);
    if (this.#source === undefined) return this.#dropLimits();

    const signal = AbortSignal.any([this.#source.stopClient.signal, this.#shutdown.signal]);
    return this.#runClient(this.#source.xds, signal);
  }

  stop(): void {
    this.#shutdown.abort();
  }

  /** Without this, the old limits would return if the section were added again. */
  #dropLimits(): Promise<void> {
    this.#hasLimits = false;
    this.#context.releaseReadiness();
    return this.#amend(ADD_NOTHING);
  }

  async #runClient(xds: XdsSettings, signal: AbortSignal): Promise<void> {
    const { XdsClient } = await import("./xds-client.ts");
    const context = { ...this.#context, hasLimits: () => this.#hasLimits };
    const apply = async (limits: ImportedLimits) => (signal.aborted ? [] : this.#apply(limits));
    await new XdsClient(context, xds, apply, signal).run();
  }

  /** Puts the limits in force, and returns warnings about their conflicts with the file. */
  async #apply(limits: ImportedLimits): Promise<string[]> {
    let warnings: string[] = [];
    // The amendment runs now, and again after each reload, which may have removed `envoy.xds`.
    // Only the warnings of the first run are returned.
    await this.#amend((file) => {
      if (file.envoy?.xds === undefined) return {};
      warnings = findConflicts(file, limits);
      return withImported(file, limits);
    });

    this.#hasLimits = true;
    return warnings;
  }
}

/** A domain or policy of the file replaces one of the same name from xDS. */
function findConflicts(file: Settings, limits: ImportedLimits): string[] {
  const warnings: string[] = [];
  for (const name of Object.keys(file.envoy?.domains ?? {})) {
    if (!limits.domains.has(name)) continue;
    warnings.push(
      `the domain ${show(name)} from xDS is skipped: the configuration file also defines it`,
    );
  }

  for (const [name, options] of Object.entries(file.policies)) {
    if (!limits.policies.has(name)) continue;
    // Only the policy's algorithms matter here. "local" skips the tests for gossip.
    const problems = proxyProblems({ name, options, coordination: "local" }, [PLAIN_RULE]);
    for (const { expected } of problems) {
      warnings.push(`policies.${name} replaces a policy from xDS, and must be ${expected}`);
    }
  }
  return warnings;
}
