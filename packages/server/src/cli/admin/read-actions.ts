// The admin commands that only read. Each export takes the arguments of its command, and returns the output.

import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { unknownName } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { sleep, systemTimers } from "tidegate-control/base";
import type { History } from "../../node/history-resources.ts";
import type { Explanation } from "../../node/reports/explanation-resources.ts";
import type { ServiceStatus } from "../../node/reports/status-resources.ts";
import type { ChangeList, OverridePage, PolicyEntry, PolicyList } from "../../node/resources.ts";
import { type AdminClient, policyPath, toQuery } from "./admin-client.ts";
import { writeChangeLog, writeOverrides, writePolicies } from "./admin-report.ts";
import { writeAllPolicies, writeExplanation } from "./explain-report.ts";
import { writeNodes } from "./nodes-report.ts";
import { lastMinute, type TopTraffic, writeTop } from "./top-report.ts";

const DENIAL_ID = /^(urn:tidegate:denial:)?tgd_/;
/** The line of an exported policy that names its CSV file. The service indents a policy's settings by four spaces. */
const OVERRIDES_FILE = /^ {4}overridesFile: (?<policy>[\w.-]+)\.overrides\.csv$/gm;

const DEFAULT_TOP_KEYS = 5;
const MINUTE_MS = 60_000;
const REFRESH_MS = 2_000;
const CLEAR_SCREEN = "\x1b[H\x1b[2J";

/** Takes a policy and a key, a key alone, or the id of a denial. */
export async function explain(client: AdminClient, subject: string, key?: string): Promise<string> {
  if (key !== undefined) {
    // Without a range, the service does not look for denials.
    const explanation = await getExplanation(client, { policy: subject, key, to: "now" });
    return client.format(explanation, writeExplanation);
  }
  if (DENIAL_ID.test(subject)) {
    return client.format(await getExplanation(client, { id: subject }), writeExplanation);
  }

  const explanations = await explainInAllPolicies(client, subject);
  // The last explanation is of the key itself, as the service spells it.
  const requestedKey = explanations.at(-1)?.key ?? subject;
  return client.format(explanations, () => writeAllPolicies(explanations, requestedKey));
}

/** Explains the denied keys that contain this key, and then the key itself in each policy. */
async function explainInAllPolicies(client: AdminClient, key: string): Promise<Explanation[]> {
  const { cost, plan } = client.options;
  if (plan !== undefined || typeof cost === "object") {
    throw new Error("a plan or a unit belongs to one policy; pass that policy before the key");
  }

  const { matches = [], from } = await client.get<History>(
    `/history?${queryWithRange(client, { search: key })}`,
  );
  const { policies } = await getPolicies(client);
  const names = policies.map(({ name }) => name);

  const explanations: Explanation[] = [];
  for (const match of matches) {
    if (match.denied === 0 || match.key === key || !names.includes(match.policy)) continue;
    explanations.push(
      await getExplanation(client, { policy: match.policy, key: match.key, from, to: "now" }),
    );
  }
  for (const policy of names) {
    explanations.push(await getExplanation(client, { policy, key, to: "now" }));
  }
  return explanations;
}

function getExplanation(
  client: AdminClient,
  subject: Record<string, string>,
): Promise<Explanation> {
  const { cost, plan } = client.options;
  const query = queryWithRange(client, { ...subject, cost: JSON.stringify(cost), plan });
  return client.get(`/explain?${query}`);
}

/** In a terminal and without a range, it repeats until Ctrl-C. */
export async function top(client: AdminClient, policy?: string): Promise<string> {
  const { json, first: maxKeys = DEFAULT_TOP_KEYS } = client.options;
  const { stdout } = client.context;
  const render = async () =>
    client.format(await getTraffic(client, policy), (traffic) => writeTop(traffic, maxKeys));

  let text = await render();
  const isLive = !hasRange(client) && stdout.isTTY && !json;
  if (!isLive) return text;

  while (true) {
    stdout.write(CLEAR_SCREEN + text);
    await sleep(REFRESH_MS, systemTimers);
    text = await render().catch((error) => `${messageOf(error)}\n`);
  }
}

async function getTraffic(client: AdminClient, policy: string | undefined): Promise<TopTraffic> {
  const query = queryWithRange(client, { policy });
  if (!hasRange(client)) {
    const aMinuteAgo = systemTimers.timestamp(MINUTE_MS);
    query.set("from", aMinuteAgo);
  }

  const history = await client.get<History>(`/history?${query}`);
  if (!history.isOn && hasRange(client)) {
    throw new Error("history is turned off, so --from and --to cannot be used");
  }

  // A removed policy still has its history, so a name is rejected as unknown only if there is none.
  if (policy !== undefined && history.policies.length === 0) {
    requirePolicy(await getPolicies(client), policy);
  }

  if (!history.isOn) return lastMinute(await client.get("/status"), policy);
  const end = client.options.to === undefined ? "now" : history.to;
  return { ...history, title: `From ${history.from} to ${end}` };
}

export async function listNodes(client: AdminClient): Promise<string> {
  const { traffic: _, ...status } = await client.get<ServiceStatus>("/status");
  return client.format(status, writeNodes);
}

export async function listPolicies(client: AdminClient): Promise<string> {
  return client.format(await client.get<PolicyList>("/policies"), writePolicies);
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

/** Returns the YAML, and writes the CSV files that it names. */
export async function exportPolicies(client: AdminClient): Promise<string> {
  const getYaml = () => client.getText("/policies?format=yaml");
  const yaml = await getYaml();

  const csvFiles = new Map<string, string>();
  for (const match of yaml.matchAll(OVERRIDES_FILE)) {
    const policy = match.groups!.policy!;
    csvFiles.set(
      `${policy}.overrides.csv`,
      await client.getText(`${policyPath(policy)}/overrides?format=csv`),
    );
  }
  // After a change between these requests, a key could be in both files, or in neither.
  if (csvFiles.size > 0 && yaml !== (await getYaml())) {
    throw new Error("the policies changed during the export; run it again");
  }

  const { directory, stderr } = client.context;
  for (const [name, rows] of csvFiles) {
    const path = resolve(directory, client.options.directory ?? ".", name);
    writeFileSync(path, rows);
    stderr.write(`Wrote ${path}; put it into the working directory of the service.\n`);
  }
  return yaml;
}

function getPolicies(client: AdminClient): Promise<PolicyList> {
  return client.get("/policies");
}

/** Returns the policy of this name. Throws if there is none. */
function requirePolicy({ policies }: PolicyList, policy: string): PolicyEntry {
  const found = policies.find(({ name }) => name === policy);
  if (found !== undefined) return found;

  const names = policies.map(({ name }) => name);
  throw new Error(unknownName("policy", policy, "this service", names));
}

function hasRange({ options }: AdminClient): boolean {
  return options.from !== undefined || options.to !== undefined;
}

/** --from and --to override the range in `parameters`. */
function queryWithRange(
  client: AdminClient,
  parameters: Record<string, string | undefined>,
): URLSearchParams {
  const { from = parameters.from, to = parameters.to } = client.options;
  return toQuery({ ...parameters, from, to });
}
