// Checks a key while another connection is opening the same new store. Prints the source of the decision.

import { mkdirSync } from "node:fs";
import process from "node:process";
import { DatabaseSync } from "node:sqlite";
import { createLimiter, fixedWindow } from "tidegate";
import { sqliteStore } from "tidegate/sqlite";

const directory = process.argv[2];
mkdirSync(directory);
const other = new DatabaseSync(`${directory}/tidegate-counts.db-lock`);
other.exec("BEGIN EXCLUSIVE");

// The other connection ends when the store has found the file busy.
const { exec } = DatabaseSync.prototype;
let failures = 0;
DatabaseSync.prototype.exec = function (sql) {
  try {
    return exec.call(this, sql);
  } catch (error) {
    failures += 1;
    if (failures === 3) other.close();
    throw error;
  }
};

const limiter = createLimiter({
  store: sqliteStore({ directory }),
  policies: { api: { limits: [fixedWindow({ limit: 1, window: "1h" })], timeout: "1s" } },
});
const { source } = await limiter.check({ policy: "api", key: "k" });
console.log(`${source} after ${failures} failures`);
await limiter.close();
