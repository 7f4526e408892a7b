// The admin command `explain`: why a key was denied, and what decision it would get now.

import { markExact } from "tidegate/internal/options";
import type { History } from "../../node/history-resources.ts";
import type { Explanation } from "../../node/reports/explanation-resources.ts";
import type { AdminClient } from "./admin-client.ts";
import { writeAllPolicies, writeExplanation } from "./explain-report.ts";
import { getPolicies, queryWithRange } from "./read-queries.ts";

const DENIAL_ID = /^(urn:tidegate:denial:)?tgd_/;

/** The service looks for past denials only if the query has a range. Without `from`, that is the last 15 minutes. */
const UNTIL_NOW = { to: "now" };

/** Takes a policy and a key, a key alone, or the id of a denial. */
export async function explain(client: AdminClient, subject: string, key?: string): Promise<string> {
  if (key !== undefined) {
    const explanation = await getExplanation(client, { policy: subject, key, ...UNTIL_NOW });
    return client.format(explanation, writeExplanation);
  }
  if (DENIAL_ID.test(subject)) {
    return client.format(await getExplanation(client, { id: subject }), writeExplanation);
  }

  const { ofMatches, ofKey } = await explainInAllPolicies(client, subject);
  const explanations = [...ofMatches, ...ofKey];
  // The service may normalize a key, and some policies hash it. Such a spelling comes first, for the heading.
  const spellings = [...ofKey.map(({ key }) => key).filter((key) => key !== subject), subject];
  return client.format(explanations, () => writeAllPolicies(explanations, spellings));
}

/** Explains the denied keys that contain this key, and the key itself in each policy. */
async function explainInAllPolicies(client: AdminClient, key: string) {
  const { cost, plan } = client.options;
  if (plan !== undefined || typeof cost === "object") {
    throw new Error("a plan or a unit belongs to one policy; pass that policy before the key");
  }

  const { matches = [], from } = await client.get<History>(
    `/history?${queryWithRange(client, { search: key })}`,
  );
  const { policies } = await getPolicies(client);
  const names = policies.map(({ name }) => name);

  const ofKey: Explanation[] = [];
  for (const policy of names) {
    ofKey.push(await getExplanation(client, { policy, key, ...UNTIL_NOW }));
  }

  const ofMatches: Explanation[] = [];
  for (const match of matches) {
    const own = ofKey[names.indexOf(match.policy)];
    if (match.denied === 0 || own === undefined || match.key === own.key) continue;
    ofMatches.push(
      await getExplanation(client, {
        policy: match.policy,
        key: markExact(match.key),
        from,
        ...UNTIL_NOW,
      }),
    );
  }
  return { ofMatches, ofKey };
}

function getExplanation(
  client: AdminClient,
  subject: Record<string, string>,
): Promise<Explanation> {
  const { cost, plan } = client.options;
  const query = queryWithRange(client, { ...subject, cost: JSON.stringify(cost), plan });
  return client.get(`/explain?${query}`);
}
