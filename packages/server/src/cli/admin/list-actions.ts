// The admin commands that list nodes, policies, overrides and changes. Each returns the text to print.

import type { ServiceStatus } from "../../node/reports/status-resources.ts";
import type { ChangeList, OverridePage } from "../../node/resources.ts";
import { type AdminClient, policyPath } from "./admin-client.ts";
import { writeChangeLog, writeOverrides, writePolicies } from "./admin-report.ts";
import { writeNodes } from "./nodes-report.ts";
import { getPolicies, requirePolicy } from "./read-queries.ts";

export async function listNodes(client: AdminClient): Promise<string> {
  const { traffic: _, ...status } = await client.get<ServiceStatus>("/status");
  return client.format(status, writeNodes);
}

export async function listPolicies(client: AdminClient): Promise<string> {
  return client.format(await getPolicies(client), writePolicies);
}

export async function listOverrides(client: AdminClient, policy?: string): Promise<string> {
  const list = await getPolicies(client);
  const policies = policy === undefined ? list.policies : [requirePolicy(list, policy)];

  const pages = [];
  for (const { name } of policies.filter(({ overrideCount }) => overrideCount > 0)) {
    const page = await client.getPages<OverridePage>(`${policyPath(name)}/overrides`, "overrides");
    pages.push({ name, ...page });
  }
  return client.format({ revision: list.revision, policies: pages }, writeOverrides);
}

export async function listChanges(client: AdminClient): Promise<string> {
  return client.format(await client.getPages<ChangeList>("/changes", "changes"), writeChangeLog);
}
