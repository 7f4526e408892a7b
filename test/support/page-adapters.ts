// The adapters of docs/key-value.md, for the tests and benchmarks that run those very code blocks.

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { codeBlocks } from "./code-blocks.ts";

/** The npm package that each adapter imports. The repository does not install them. */
export const DRIVERS = {
  mysql: "mysql2@3.27.0",
  mongodb: "mongodb@8.0.0",
  dynamodb: "@aws-sdk/client-dynamodb@3.1189.0",
  memcached: "memcache-client@1.0.5",
};

export type AdapterName = keyof typeof DRIVERS;

/** Returns a block of the page by its flag `file`, such as "mysql.sql" or "mongodb-setup.mjs". */
export function pageBlock(file: string): string {
  const block = codeBlocks("docs/key-value.md").find(({ flags }) => flags.file === file);
  assert.ok(block, `docs/key-value.md has no block ${file}`);
  return block.code;
}

/**
 * Saves an adapter as `database.mjs`, and returns its path. That module exports `database`, `closeDatabase` and the
 * driver's `client`. It finds its server through DATABASE_URL, MEMCACHED_SERVER or the variables of the AWS SDK.
 * @param folder is created if necessary. It must be in a project that has the adapter's driver.
 */
export function saveAdapter(name: AdapterName, folder: string): string {
  const path = join(folder, "database.mjs");
  mkdirSync(folder, { recursive: true });
  writeFileSync(path, pageBlock(`${name}.mjs`));
  return path;
}
