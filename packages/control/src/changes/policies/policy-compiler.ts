// Compiles the definition of a policy for one node. A node can run only the kinds of coordination that it was started
// for: gossip needs peers, and the other shared kinds need Redis.

import type { CoordinationName } from "tidegate";
import { compilePolicy, optionError } from "tidegate/internal/options";
import type { Change } from "../change.ts";
import type { PolicyDefinition } from "../definitions.ts";
import type { FilePolicy } from "../file-policies.ts";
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
export type CompilePolicy = (
  source: { readonly name: string; readonly file: FilePolicy | undefined },
  definition: PolicyDefinition,
  change?: Change,
) => LivePolicy;

export function compilerFor(node: CompilerOptions): CompilePolicy {
  return ({ name, file }, definition, change) => {
    const { region = "" } = file?.published ?? node.configuration;
    const { coordination = node.defaultCoordination } = definition;
    const fields = { name, definition, change, coordination };
    const options = { coordination, region, hasClients: true };

    // The service does not gossip with applications. So it validates the policy as "gossip", but runs it as "local".
    if (file?.published && coordination === "gossip") {
      const compiled = compilePolicy(name, definition, options);
      return new LivePolicy({ ...fields, compiled: { ...compiled, coordination: "local" } });
    }

    requireCoordination(node, name, coordination);
    const compile = node.compilePolicy ?? compilePolicy;
    return new LivePolicy({ ...fields, compiled: compile(name, definition, options) });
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
