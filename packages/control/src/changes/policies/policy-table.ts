// The current build of each policy. Installing a build also updates the limiter and the telemetry, so all three agree.
// A build is a compiled policy, together with the problems of its changes. If the policy no longer exists, its build
// has only the problems.

import type { PolicyOptions } from "tidegate";
import type { PolicyEntries } from "tidegate/internal";
import { collectPolicyFacts } from "../../traffic/policy-facts.ts";
import type { ServiceTelemetry } from "../../traffic/service-telemetry.ts";
import type { FilePolicy } from "../file-policies.ts";
import type { ActivePolicy } from "./active-policy.ts";
import type { LivePolicy } from "./live-policy.ts";
import type { PolicyBuild } from "./policy-build.ts";

/** The policies in force. */
export interface PolicySet {
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly defaultPolicy?: string | undefined;
  readonly region?: string | undefined;
}

export interface PolicyTableOptions {
  readonly configuration: PolicySet;
  /** The policies of the limiter. */
  readonly entries: PolicyEntries;
  readonly telemetry: ServiceTelemetry;
}

export class PolicyTable {
  readonly #options: PolicyTableOptions;
  readonly #policies = new Map<string, LivePolicy>();
  readonly #builds = new Map<string, PolicyBuild>();
  #snapshot: PolicySet | undefined;

  constructor(options: PolicyTableOptions) {
    this.#options = options;
  }

  get policies(): ReadonlyMap<string, LivePolicy> {
    return this.#policies;
  }

  /** Also has the names without a policy whose changes have problems. */
  get builds(): ReadonlyMap<string, PolicyBuild> {
    return this.#builds;
  }

  fileOf(name: string): FilePolicy | undefined {
    return this.#builds.get(name)?.file;
  }

  /** Returns the same object until a build is installed or deleted. */
  snapshot(): PolicySet {
    if (this.#snapshot === undefined) {
      const { defaultPolicy, region } = this.#options.configuration;
      const definitions = Array.from(this.#policies, ([name, { definition }]) => [
        name,
        definition,
      ]);
      this.#snapshot = { policies: Object.fromEntries(definitions), defaultPolicy, region };
    }
    return this.#snapshot;
  }

  /** Puts the policy of a build in force, or removes the old policy if the build has none. */
  install(build: PolicyBuild): void {
    const { name } = build;
    const { entries, telemetry } = this.#options;
    if (build.policy !== undefined) {
      build.policy.putInForce(entries);
      this.#policies.set(name, build.policy);
      this.updateTelemetry(build);
    } else if (this.#policies.has(name)) {
      this.#policies.delete(name);
      entries.delete(name);
      telemetry.setPolicy(name, undefined);
    }
    this.#snapshot = undefined;

    // A build without a policy is kept only so that its problems are shown.
    const isWorthKeeping = build.policy !== undefined || !build.problems.isEmpty;
    if (isWorthKeeping) this.#builds.set(name, build);
    else this.#builds.delete(name);
  }

  /** @throws TidegateError as Limiter.deletePolicy(). Nothing is changed then. */
  delete(name: string): void {
    this.#options.entries.delete(name);
    this.#options.telemetry.setPolicy(name, undefined);
    this.#policies.delete(name);
    this.#builds.delete(name);
    this.#snapshot = undefined;
  }

  /** Call it after overrides have changed, because one of them may have a soft limit. */
  updateTelemetry({ name, policy, file }: ActivePolicy): void {
    const facts = collectPolicyFacts(policy.definition, policy.coordination);
    this.#options.telemetry.setPolicy(name, {
      ...facts,
      onStoreFailure: policy.storeSettings.onStoreFailure,
      soft: facts.soft || policy.overrides.hasSoftLimit,
      isPublished: file?.published !== undefined,
    });
  }
}
