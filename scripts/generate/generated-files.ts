// The files that follow from the schemas and the algorithms. A test fails if one is stale.

import { readFileSync } from "node:fs";
import { limit, override, policy } from "tidegate-schema";
import { algorithmPictures } from "../../docs/pictures/generator/algorithm-pictures.ts";
import { valueAt } from "../../packages/server/src/config/settings.ts";
import { configurationSchema, SETTINGS } from "../../packages/server/src/configuration.ts";
import { scenarioFile } from "../../packages/simulator/src/files/read-scenario.ts";
import { configurationTables } from "./configuration-tables.ts";
import { type JsonSchema, jsonSchemaOf } from "./json-schema.ts";
import { adminDocument, httpDocument } from "./openapi.ts";

export const ROOT = new URL("../../", import.meta.url);

const PART =
  /(<!-- written by npm run generate: (\S+) -->\n).*?(<!-- end of the written part -->)/gs;

const toJson = (value: object) => `${JSON.stringify(value, undefined, 2)}\n`;

/** Returns a page with these texts between its markers. */
function withParts(path: string, parts: Readonly<Record<string, string>>): string {
  const page = readFileSync(new URL(path, ROOT), "utf8");
  const names = Array.from(page.matchAll(PART), (match) => match[2]);
  if (names.sort().join() !== Object.keys(parts).sort().join())
    throw new Error(`${path} must have one marker for each of ${Object.keys(parts).join(", ")}`);
  return page.replace(PART, (_, start, name, end) => `${start}\n${parts[name]}\n${end}`);
}

function configurationJsonSchema(): JsonSchema {
  const definitions = { limit, override, policy };
  const schema = jsonSchemaOf(configurationSchema, { definitions, isYaml: true });
  for (const { name, variable } of SETTINGS) {
    const path = name.split(".").flatMap((key) => ["properties", key]);
    (valueAt(schema, path) as JsonSchema).description += `. Variable: ${variable}`;
  }
  return { $schema: "http://json-schema.org/draft-07/schema#", title: "tidegate.yaml", ...schema };
}

/** Returns the content of each file, by its path from the repository. */
export async function generatedFiles(): Promise<Record<string, string>> {
  const pictures = Array.from(await algorithmPictures(), ([file, svg]) => [
    `docs/pictures/algorithms/${file}`,
    svg,
  ]);
  return {
    ...Object.fromEntries(pictures),
    "packages/server/tidegate.schema.json": toJson(configurationJsonSchema()),
    "packages/server/openapi.json": toJson(await httpDocument()),
    "packages/server/admin-openapi.json": toJson(adminDocument()),
    "packages/simulator/scenario.schema.json": toJson({
      $schema: "http://json-schema.org/draft-07/schema#",
      title: "A scenario of tidegate simulate",
      ...jsonSchemaOf(
        scenarioFile(readFileSync, () => {}),
        { definitions: { limit }, isYaml: true },
      ),
    }),
    "docs/configuration.md": withParts("docs/configuration.md", configurationTables()),
  };
}
