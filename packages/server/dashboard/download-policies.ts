// Saves the policies as files. A plain link would not do, because it would not send the token.

import { callApi, type Problem } from "./api.ts";

/** A policy with many overrides has them in a CSV file, which the YAML names in such a line. */
const OVERRIDES_FILE = /^ {4}overridesFile: (?<policy>.+)\.overrides\.csv$/gm;

/** Saves the YAML file and the CSV files that it names. Stops at the first problem, and returns it. */
export async function downloadPolicies(): Promise<Problem | undefined> {
  const yaml = await download("policies?format=yaml", "policies.yaml");
  if (yaml.data === undefined) return yaml.problem;

  for (const match of (await yaml.data.text()).matchAll(OVERRIDES_FILE)) {
    const policy = match.groups?.policy;
    const csv = await download(
      `policies/${policy}/overrides?format=csv`,
      `${policy}.overrides.csv`,
    );
    if (csv.problem) return csv.problem;
  }
  return undefined;
}

async function download(path: string, fileName: string) {
  const result = await callApi<Blob>(path, { responseType: "blob" });
  if (result.data === undefined) return result;

  const link = document.createElement("a");
  link.href = URL.createObjectURL(result.data);
  link.download = fileName;
  link.click();
  URL.revokeObjectURL(link.href);
  return result;
}
