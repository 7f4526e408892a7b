// The remedy for a change that cannot be stored: the same change in the configuration file, which needs no Redis.

import { NotStoredError } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import type { Edit } from "../../node/changes/edits.ts";
import type { ServiceNode } from "../../node/service-node.ts";

const FILE = "the configuration file of each node, which reloads it within seconds";

/** Adds the remedy to the rejection of a new policy or override, and returns any other error as it is. */
export function withFileRemedy(error: unknown, node: ServiceNode, editOf: () => Edit): unknown {
  if (!(error instanceof NotStoredError) || error.kind !== "not-stored") return error;
  const remedy = describeRemedy(editOf(), node);
  return remedy ? new ProblemError(error.kind, `${error.message}\n${remedy}`) : error;
}

function describeRemedy(
  { kind, policy, key, value }: Edit,
  { control: { policies }, servesExamples }: ServiceNode,
): string | undefined {
  // An entry in the file would not reach an application.
  if (policies.codeOf(policy)) return undefined;
  if (policies.sources?.[policy]?.isImported)
    return "To change it now, edit its rule in envoy.files or on the server of envoy.xds.";

  // Any other edit of the file would stay hidden behind an earlier change.
  const isBlock = key !== undefined && "blocked" in value!;
  if (!isBlock && policies.hasChange({ kind, policy, key })) return undefined;

  if (servesExamples)
    return "To change it now, write your policies to tidegate.yaml. They replace the examples.";
  if (key === undefined) return `To change it now, edit policies.${policy} in ${FILE}.`;

  const fields = Object.entries({ key, ...value }).map(
    ([name, field]) => `${name}: ${JSON.stringify(field)}`,
  );

  const lines = [`To ${isBlock ? "block the key" : "change it"} now, add this to ${FILE}.`];
  if (!policies.inFile(policy, undefined))
    lines.push("This policy is not in the file, so add its limits too.");
  if (policies.inFile(policy, key))
    lines.push("Remove the key's other entry, in overrides or in the overridesFile.");

  return [
    ...lines,
    "policies:",
    `  ${policy}:`,
    "    overrides:",
    `      - { ${fields.join(", ")} }`,
  ].join("\n");
}
