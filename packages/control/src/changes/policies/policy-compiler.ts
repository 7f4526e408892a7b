// Compiles the definition of a policy for one node. A node can run only the kinds of coordination that it was started
// for: gossip needs peers, and the other shared kinds need Redis.

import type { CoordinationName } from "tidegate";
import { APPLICATION_TIMEOUT_MS, compilePolicy, optionError } from "tidegate/internal/options";
import type { Change } from "../change.ts";
import type { PolicyDefinition } from "../definitions.ts";
import { type FilePolicy, isFromApplication } from "../file-policies.ts";
import { LivePolicy } from "./live-policy.ts";

/** The facts about a node that decide which policies it can run. */
export interface CompilerOptions {
  readonly configuration: {
    readonly peers?: object | undefined;
    readonly region?: string | undefined;
  };
  /** Whether its store is shared with other nodes. */
  readonly isShared: boolean;
  readonly defaultCoordination: CoordinationName;
  /** The compiler of the library copy that created the limiter, which may differ from ours. */
  readonly compilePolicy?: typeof compilePolicy;
}

/** @throws TidegateError INVALID_OPTION if the definition does not fit the running service. */
export type LivePolicyFactory = (
  source: { readonly name: string; readonly file: FilePolicy | undefined },
  definition: PolicyDefinition,
  change?: Change,
) => LivePolicy;

export function compilerFor(node: CompilerOptions): LivePolicyFactory {
  return ({ name, file }, definition, change) => {
    const { region = "" } = file?.published ?? node.configuration;
    const { coordination = node.defaultCoordination } = definition;
    const fields = { name, definition, change, coordination };
    // Unless an operator has edited it, the policy of the code stays in force, and so does its table of overrides.
    if (file?.code !== undefined && definition === file.definition) {
      return new LivePolicy({ ...fields, compiled: file.code });
    }

    // The policy of an application has the same timeout in its process and in the service that shows it.
    const defaultTimeoutMs = isFromApplication(file) ? APPLICATION_TIMEOUT_MS : undefined;
    // Clients follow `onStoreFailure` under every coordination, so that option must not be rejected as useless.
    const options = { coordination, region, defaultTimeoutMs, hasClients: true };

    if (file?.published && coordination === "gossip") {
      // The service is no peer of the application. It shows the policy as "gossip", but its limiter runs it as "local".
      const validated = compilePolicy(name, definition, options);
      return new LivePolicy({ ...fields, compiled: { ...validated, coordination: "local" } });
    }

    requireCoordination(node, name, coordination);
    const compiled = (node.compilePolicy ?? compilePolicy)(name, definition, options);
    return new LivePolicy({ ...fields, compiled });
  };
}

function requireCoordination(
  node: CompilerOptions,
  name: string,
  coordination: CoordinationName,
): void {
  if (coordination === "local") return;
  const needsPeers = coordination === "gossip";
  if (needsPeers ? node.configuration.peers : node.isShared) return;

  const field = ["policies", name, "coordination"];
  const remedy = `restart it with ${needsPeers ? "peers" : "a Redis as its store"}`;
  throw optionError(field, "one that the service was started with", coordination, remedy);
}
