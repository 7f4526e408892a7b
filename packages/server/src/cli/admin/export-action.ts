// The admin command that exports the policies in force as a configuration file.

import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { type AdminClient, policyPath } from "./admin-client.ts";

/** The line of an exported policy that names its CSV file. The service indents a policy's settings by four spaces. */
const OVERRIDES_FILE = /^ {4}overridesFile: (?<policy>[\w.-]+)\.overrides\.csv$/gm;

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
