// Queries that several admin commands share: the policies of the service, and the range of --from and --to.

import { unknownName } from "tidegate/internal/options";
import type { PolicyEntry, PolicyList } from "../../node/resources.ts";
import { type AdminClient, toQuery } from "./admin-client.ts";

export function getPolicies(client: AdminClient): Promise<PolicyList> {
  return client.get("/policies");
}

/** Returns the policy of this name. Throws if there is none. */
export function requirePolicy({ policies }: PolicyList, policy: string): PolicyEntry {
  const found = policies.find(({ name }) => name === policy);
  if (found !== undefined) return found;

  const names = policies.map(({ name }) => name);
  throw new Error(unknownName("policy", policy, "this service", names));
}

export function hasRange({ options }: AdminClient): boolean {
  return options.from !== undefined || options.to !== undefined;
}

/** --from and --to override the range in `parameters`. */
export function queryWithRange(
  client: AdminClient,
  parameters: Record<string, string | undefined>,
): URLSearchParams {
  const { from = parameters.from, to = parameters.to } = client.options;
  return toQuery({ ...parameters, from, to });
}
